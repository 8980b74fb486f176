"""Cluster failure drill (`make drill`): fail each node of a clustered deployment in turn, under load.

The deployment has three RabbitMQ nodes, three etcd members, three PostgreSQL hosts under Patroni, the simulator and all
Orderwright processes, on one machine. The drill measures the downtime of each fault, and `tests.kit.checker` verifies the
invariants afterwards.
"""
