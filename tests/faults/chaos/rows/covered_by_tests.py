"""Register the chaos scenarios that are implemented as ordinary pytest tests."""

from tests.faults.chaos.matrix import covered_by_tests

MIGRATE = "tests/integration/infrastructure/postgres/test_migrate.py"
UPGRADE = "tests/system/deploy/test_upgrade.py"
LIFE = "tests/integration/infrastructure/embedded/test_lifecycle.py"
PROJECTOR = "tests/integration/infrastructure/postgres/projections/test_projector.py"
REBUILD = "tests/integration/infrastructure/postgres/projections/test_rebuild.py"
CODEC = "tests/unit/infrastructure/serialization/test_codec.py"
POOLER = "tests/integration/infrastructure/postgres/test_pooler.py"
HTTP_ERRORS = "tests/integration/infrastructure/gateways/test_error_handling.py"

covered_by_tests(
    "F34",
    "a migration under load and behind a long reader",
    f"{MIGRATE}::test_blocked_migration_lets_readers_through_and_then_completes",
    f"{MIGRATE}::test_table_lock_timeout_names_the_blocking_reader",
)
covered_by_tests(
    "F35b",
    "a migration killed half-way, two migrators at once",
    f"{MIGRATE}::test_killed_migration_is_rolled_back_and_the_next_runner_applies_it",
    f"{MIGRATE}::test_two_migrators_at_once_apply_every_file_once",
    f"{MIGRATE}::test_lock_timeout_names_the_other_runner",
    "tests/integration/application/support/diagnostics/test_failpoints.py::test_the_program_dies_at_a_fail_point_only_in_test_mode",
)
covered_by_tests(
    "F260",
    "a report's open transaction blocks an upgrade",
    f"{UPGRADE}::test_a_blocked_migration_names_the_session_and_starts_the_old_release_again",
    f"{MIGRATE}::test_a_retry_waits_for_a_contended_table_before_it_locks_any_other",
    level="N",
)
covered_by_tests(
    "F261",
    "the upgrade script is killed or loses its terminal",
    f"{UPGRADE}::test_one_release_runs_after_the_script_is_killed",
    f"{UPGRADE}::test_a_resumed_upgrade_that_fails_starts_the_old_release_and_sends_an_alert",
    level="N",
)
covered_by_tests(
    "F262",
    "an upgrade fails at a migration that cannot be transactional",
    f"{UPGRADE}::test_the_script_can_be_repeated_after_each_failure_and_after_its_success",
    f"{MIGRATE}::test_a_blocked_concurrent_index_names_the_session_and_is_rebuilt",
    level="N",
)
covered_by_tests(
    "F263",
    "a new release without migrations does not start",
    f"{UPGRADE}::test_a_release_without_migrations_that_does_not_start_is_replaced_by_the_previous_one",
    level="N",
)
covered_by_tests(
    "F1b",
    "repeated kill -9 between a capture and its commit, over 300 orders",
    "tests/faults/chaos/test_double_capture.py::test_crashes_between_response_and_commit_never_capture_twice",
)
covered_by_tests(
    "F54b",
    "malformed and oversized messages on both brokers",
    "tests/integration/infrastructure/messaging/test_pgmq_broker.py::test_oversized_messages_do_not_leak_memory",
    "tests/integration/infrastructure/messaging/test_rabbitmq_broker.py::test_oversized_messages_do_not_leak_memory",
    "tests/system/e2e/test_broker_intake.py::test_invalid_orders_are_rejected_or_dead_lettered",
)
covered_by_tests(
    "F55",
    "an event of an unknown type or newer version",
    f"{PROJECTOR}::test_an_unknown_stock_event_stops_the_projections_that_read_it_and_no_other",
    f"{CODEC}::test_unknown_type_or_schema_version_raises",
)
covered_by_tests(
    "F56",
    "an event of an old version",
    f"{CODEC}::test_every_stored_example_still_loads",
    f"{CODEC}::test_a_field_that_a_newer_program_added_is_ignored",
)
covered_by_tests(
    "F72b",
    "invalid, incomplete and redirecting HTTP responses",
    f"{HTTP_ERRORS}::test_the_outcome_is_unknown_when_the_service",
    f"{HTTP_ERRORS}::test_the_deadline_holds_while_the_service",
    f"{HTTP_ERRORS}::test_a_redirect_is_not_followed",
    f"{HTTP_ERRORS}::test_decline_is_accepted_with_status_200_or_402",
)
covered_by_tests(
    "F75",
    "an idempotency key is reused with a different amount",
    "tests/integration/infrastructure/gateways/test_http_contract.py::test_conformance_check_passes",
    "tests/integration/infrastructure/gateways/test_router.py::test_key_used_for_a_different_request_raises_incident",
    level="N",
)
covered_by_tests(
    "F37",
    "failover to a replica that misses the last commits",
    "tests/system/postgres/test_lossy_failover.py::"
    "test_asynchronous_failover_reports_lost_orders_and_never_captures_twice",
    "tests/system/postgres/test_lossy_failover.py::test_synchronous_failover_loses_no_acknowledged_order",
    level="R",
)
covered_by_tests(
    "F36",
    "events, messages, settings or a schema from a newer release",
    f"{CODEC}::test_a_field_that_a_newer_program_added_is_ignored",
    f"{CODEC}::test_every_stored_example_still_loads",
    f"{PROJECTOR}::test_an_unknown_stock_event_stops_the_projections_that_read_it_and_no_other",
    "tests/unit/infrastructure/messaging/test_wakeup_codec.py::test_invalid_message_is_rejected_without_quoting_its_body",
    "tests/unit/application/pipeline/settings/test_watcher.py::test_invalid_revision_keeps_the_last_valid_one",
    f"{MIGRATE}::test_a_newer_database_is_rejected",
    level="R",
)
covered_by_tests(
    "F38",
    "a backup older than the broker's content",
    "tests/system/postgres/test_backup.py::test_backup_under_load_is_consistent_and_resumes_after_restore",
    level="R",
)
covered_by_tests(
    "F86",
    "a connection pooler in transaction mode",
    f"{POOLER}::test_pooler_is_detected_and_logged_once",
    f"{POOLER}::test_pooled_owner_has_no_liveness_lock_and_must_expire",
    f"{POOLER}::test_a_lease_is_kept_guarded_and_taken_over_after_its_time",
    f"{POOLER}::test_session_operations_fail_and_suggest_direct_url",
    f"{POOLER}::test_no_session_of_the_pooler_keeps_a_lock_or_a_setting",
    "tests/system/e2e/test_pooler.py::test_orders_go_from_submission_to_delivery_behind_a_pooler",
    level="R",
)
covered_by_tests(
    "F98",
    "the embedded server is orphaned, or its PID is reused",
    f"{LIFE}::test_a_server_whose_owner_was_killed_is_adopted",
    f"{LIFE}::test_a_killed_server_starts_again_with_its_rows_while_its_clients_are_connected",
    f"{LIFE}::test_process_that_reuses_the_server_pid_is_not_signalled",
    f"{LIFE}::test_process_that_reuses_the_owner_pid_is_not_the_owner",
)
covered_by_tests(
    "F99",
    "two embedded servers start in one data directory",
    f"{LIFE}::test_concurrent_starts_create_one_server_with_one_owner",
)

SHARED = "tests/system/e2e/test_two_databases.py"
covered_by_tests(
    "F270",
    "a copy of the database uses the same broker, and production restarts",
    f"{SHARED}::test_a_copy_takes_no_orders_even_while_production_restarts",
)
covered_by_tests(
    "F271",
    "a second database uses the same etcd prefix",
    f"{SHARED}::test_a_second_database_gets_no_leases_and_changes_no_settings",
)
covered_by_tests(
    "F272",
    "two databases start on one RabbitMQ node at once, and the node restarts",
    f"{SHARED}::test_one_of_two_simultaneous_starts_keeps_the_queues_through_a_broker_restart",
    level="N",
)
