# Non-secret settings. Create the Secrets separately and keep them out of version control:
#   orderwright-ROLE, orderwright-setup: database_url, broker_url (plus master_key for worker, intake and keeper)
#   orderwright-scaler: scaler_url
apiVersion: v1
kind: ConfigMap
metadata:
  name: orderwright
data:
  ORDERWRIGHT_DATABASE_URL_FILE: /run/secrets/orderwright/database_url
  ORDERWRIGHT_BROKER_URL_FILE: /run/secrets/orderwright/broker_url
  # On the volume of orderwright-cli-0. In other pods the path is read-only, so an erasure cannot go unlogged.
  ORDERWRIGHT_ERASURE_LOG_FILE: /var/lib/orderwright-erasures/forgotten.jsonl
  ORDERWRIGHT_GATEWAY_URL: https://gateway.example
  ORDERWRIGHT_COORDINATION_URL: etcd://etcd:2379 # for existing installations; ../overlays/without-etcd removes it
  ORDERWRIGHT_GRACE_S: "25"
  ORDERWRIGHT_LOG_FORMAT: json
