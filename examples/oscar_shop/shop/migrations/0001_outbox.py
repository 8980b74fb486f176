from django.db import migrations
from orderwright import outbox


class Migration(migrations.Migration):
    operations = (migrations.RunPython(lambda _apps, editor: outbox.create_table(editor.connection)),)
