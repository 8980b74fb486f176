"""Sample user projects whose package names match this repository's directories. Each maps paths to contents."""

IMPORTS = """
from domain.order import Order
from orderwright import OrderProducer
import infrastructure, migrations, workers
print(Order.__module__, OrderProducer.__name__, workers.SHOP, infrastructure.SHOP, migrations.SHOP)
"""

# Regular packages with all four names, next to a script that imports Orderwright.
REGULAR_PACKAGES = {
    "shop.py": IMPORTS,
    "domain/__init__.py": "",
    "domain/order.py": "class Order: ...\n",
    **{f"{name}/__init__.py": "SHOP = 'its own'\n" for name in ("infrastructure", "migrations", "workers")},
}

# Namespace packages in a project that does not use Orderwright. `domain/errors.py` exists in both.
NAMESPACE_PACKAGES = {
    "app.py": "import domain.money, domain.errors\nprint(domain.money.price(), domain.errors.OURS)\n",
    "domain/money.py": "def price(): return '19.90'\n",
    "domain/errors.py": "OURS = 'the shop'\n",
}

# A project installed into the same site-packages.
INSTALLED = {
    "pyproject.toml": """
[build-system]
requires = ["hatchling"]
build-backend = "hatchling.build"

[project]
name = "teashop"
version = "1.0"
dependencies = ["orderwright"]

[tool.hatch.build.targets.wheel]
packages = ["domain", "teashop"]
""",
    "domain/__init__.py": "",
    "domain/order.py": "class Order: ...\n",
    "teashop/__init__.py": "",
    "teashop/sell.py": "from domain.order import Order\nprint(Order.__module__)\n",
}
