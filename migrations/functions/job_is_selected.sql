-- Applies `JobFilter.only` and `JobFilter.excluded` to a job. The planner inlines the function.

CREATE OR REPLACE FUNCTION job_is_selected(step text, dependency text, only_dependency text, excluded text[])
RETURNS boolean LANGUAGE sql IMMUTABLE AS $$
    SELECT (only_dependency IS NULL OR dependency = only_dependency)
        AND CASE WHEN dependency = '' THEN step ELSE dependency END <> ALL (excluded)
$$;
