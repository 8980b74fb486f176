#!/bin/sh
# Install this checkout on a new Debian server. Run as root; see docs/operations/one-server.md.
# It starts neither Orderwright nor the backups, and you can repeat it until the settings file exists.
set -eu
if [ $# -ne 2 ] || printf '%s\n' "$@" | grep -qvxE '[A-Za-z0-9-]+(\.[A-Za-z0-9-]+)+' || [ "$1" = "$2" ]; then
    echo "usage: install.sh STAFF_HOST CUSTOMER_HOST (two host names, such as admin.shop.example orders.shop.example)" >&2
    exit 2
fi
if [ "$(id -u)" != 0 ]; then
    echo "install.sh: run this script with sudo" >&2
    exit 2
fi
if [ -e /etc/orderwright/orderwright.toml ]; then
    echo "install.sh: Orderwright is already installed; see docs/operations/upgrade.md" >&2
    exit 3
fi
deploy=$(realpath "$(dirname "$0")")
cd /
umask 022

echo "Installing the Python packages"
release=$("$deploy/release.sh")
ln --symbolic --force --no-dereference "$release" /opt/orderwright/current
cat >/usr/local/bin/orderwright <<'END'
#!/bin/sh
ORDERWRIGHT_CONFIG=/etc/orderwright/orderwright.toml exec /opt/orderwright/current/bin/orderwright "$@"
END
chmod 755 /usr/local/bin/orderwright

echo "Creating the system user and the systemd units"
if ! getent passwd orderwright >/dev/null; then
    useradd --system --user-group --home-dir /var/lib/orderwright --shell /usr/sbin/nologin orderwright
fi
install --directory --owner orderwright --group orderwright /var/lib/orderwright
install --directory --group orderwright --mode 750 /etc/orderwright /etc/orderwright/code
cp --recursive "$deploy/systemd/." /etc/systemd/system/
systemctl daemon-reload

echo "Creating the database"
runuser -u postgres -- psql --no-psqlrc --quiet --set ON_ERROR_STOP=1 <<'END'
ALTER SYSTEM SET max_locks_per_transaction = 256;
ALTER SYSTEM SET max_slot_wal_keep_size = '10GB';
SELECT 'CREATE ROLE ' || name FROM unnest('{ow_writer,ow_projector,ow_broker}'::text[]) name
WHERE to_regrole(name) IS NULL \gexec
SELECT 'CREATE ROLE orderwright LOGIN IN ROLE ow_writer, ow_projector, ow_broker'
WHERE to_regrole('orderwright') IS NULL \gexec
SELECT 'CREATE DATABASE orderwright TEMPLATE template0 ENCODING UTF8'
WHERE NOT EXISTS (SELECT FROM pg_database WHERE datname = 'orderwright') \gexec
END
systemctl restart postgresql
migrate() {
    runuser -u postgres -- "$release/bin/orderwright" migrate "$@" \
        --database-url 'postgresql:///orderwright?host=/run/postgresql'
}
migrate up
migrate grants --writer ow_writer --projector ow_projector --broker ow_broker

echo "Configuring Caddy"
cat >/etc/caddy/orderwright.caddy <<END
# The dashboard, the API and incoming webhooks.
$1 {
	header Strict-Transport-Security max-age=31536000
	reverse_proxy 127.0.0.1:8080
}

# The customer's page. Do not add an access log, because the links are credentials.
$2 {
	header Strict-Transport-Security max-age=31536000
	reverse_proxy 127.0.0.1:8083
}
END
if ! grep -qx 'import orderwright.caddy' /etc/caddy/Caddyfile; then
    printf '\nimport orderwright.caddy\n' >>/etc/caddy/Caddyfile
fi
systemctl restart caddy
echo "Installed. Next, write the settings with orderwright init."
