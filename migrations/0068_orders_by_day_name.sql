-- A rebuild of `order_summary` gives this index PostgreSQL's default name, which `migrate check` must therefore expect.

ALTER INDEX order_summary_v1_day_placed_position_idx RENAME TO order_summary_v1_timezone_placed_position_idx;
