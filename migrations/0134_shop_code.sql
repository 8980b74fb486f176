-- Records the names of the shop's business rules and custom steps, so that a worker which lacks one, for example
-- because it started in another directory, takes no order past it. The first workers of this release fill the table.

CREATE TABLE shop_code (name text PRIMARY KEY);

COMMENT ON TABLE shop_code IS 'the business rules and custom steps that workers must have: hold_rule, warehouse_rule or step:NAME';
