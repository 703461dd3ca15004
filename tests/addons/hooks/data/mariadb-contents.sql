-- Prints the definitions and rows of mariadb-objects.sql, without relying on mariadb-dump.
SELECT default_collation_name, schema_comment FROM information_schema.schemata WHERE schema_name = DATABASE();
SELECT routine_name, routine_type, dtd_identifier, routine_definition, is_deterministic, security_type, sql_mode, routine_comment,
    collation_connection, database_collation
    FROM information_schema.routines WHERE routine_schema = DATABASE() ORDER BY 1, 2;
SELECT specific_name, ordinal_position, parameter_mode, parameter_name, dtd_identifier, collation_name
    FROM information_schema.parameters WHERE specific_schema = DATABASE() ORDER BY 1, 2;
SELECT trigger_name, event_manipulation, event_object_table, action_order, action_timing, action_statement, sql_mode, database_collation
    FROM information_schema.triggers WHERE trigger_schema = DATABASE() ORDER BY 1;
SELECT event_name, time_zone, event_definition, execute_at, interval_value, interval_field, starts, status, on_completion, sql_mode,
    event_comment, database_collation
    FROM information_schema.events WHERE event_schema = DATABASE() ORDER BY 1;
SELECT table_name, view_definition, check_option, security_type, algorithm
    FROM information_schema.views WHERE table_schema = DATABASE() ORDER BY 1;

DELIMITER //
BEGIN NOT ATOMIC
    FOR t IN (
        SELECT table_name, table_type, CONCAT('`', REPLACE(table_name, '`', '``'), '`') AS name
        FROM information_schema.tables WHERE table_schema = DATABASE() ORDER BY 1
    ) DO
        IF t.table_type <> 'VIEW' THEN
            EXECUTE IMMEDIATE CONCAT('SHOW CREATE TABLE ', t.name);
        END IF;
        SELECT GROUP_CONCAT('MD5(`', column_name, '`)' ORDER BY ordinal_position) INTO @columns
            FROM information_schema.columns WHERE table_schema = DATABASE() AND table_name = t.table_name;
        EXECUTE IMMEDIATE CONCAT(
            'SELECT JSON_ARRAY(', @columns, ') FROM ', t.name, IF(t.table_type = 'SYSTEM VERSIONED', ' FOR SYSTEM_TIME ALL', ''), ' ORDER BY 1'
        );
    END FOR;
END//
DELIMITER ;

SELECT row_start, row_end FROM prices FOR SYSTEM_TIME ALL ORDER BY id, cents;
SELECT id FROM articles WHERE MATCH (body) AGAINST ('searchable');
SELECT count(*) FROM shapes FORCE INDEX (a) WHERE MBRContains(ST_GeomFromText('POLYGON((0 0, 9 0, 9 9, 0 9, 0 0))'), a);
SELECT product(a), greeting() FROM by_range;
SET sql_mode = ORACLE;
SELECT tools.answer();
