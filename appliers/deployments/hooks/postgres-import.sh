# shellcheck shell=sh disable=SC2154 # the hook sets the variables
# Loads a dump of any PostgreSQL database as the app's user.

# Copies pg_dump's SQL without the statements that refer to the old server's roles and databases, require a superuser, or
# would end the transaction. It tracks quotes and COPY blocks, so that data and function bodies are never changed.
#
# It also writes three files to $work: `notes` about what it has dropped or changed, the dump's `extensions`, and `settings.sql`.
portable_sql() {
    locale=$(query --command="SELECT coalesce(to_json(d) ->> 'datlocale', to_json(d) ->> 'daticulocale', datcollate::text)
        FROM pg_database d WHERE datname = current_database()")
    touch "$work/notes" "$work/extensions" "$work/settings.sql"
    roles=$(query --command="SELECT string_agg(rolname, ' ') FROM pg_roles")
    # Before version 15, the administrator owns the schema `public`. If it is missing, the restore creates it.
    owns_public=$(query --command="SELECT NOT EXISTS (SELECT FROM pg_namespace WHERE nspname = 'public' AND NOT pg_has_role(nspowner, 'USAGE'))")
    ROLES=$roles WORK=$work LC_ALL=C awk -v database="$PGDATABASE" -v locale="$locale" -v owns_public="$owns_public" '
    function note(text) { print text > (ENVIRON["WORK"] "/notes") }
    function drop(what) { return ++dropped[what] }
    function language(name) { sub(/\..*/, "", name); gsub(/_/, "-", name); return name }
    # The app cannot set every parameter, and one that it cannot set must not fail the import.
    function keep_setting(text, scope) {
        if (tolower(text) ~ /^"?synchronous_commit[" =]/)
            return drop("the setting synchronous_commit, with which a crash or a failover could lose acknowledged commits")
        printf "SET client_min_messages = warning; DO $onward$ BEGIN ALTER %sDATABASE \"%s\" SET %s\n", scope, database, text > settings
        print "EXCEPTION WHEN OTHERS THEN RAISE WARNING \047dropped a database setting: %\047, SQLERRM; END $onward$;" > settings
    }
    function compare_locale(line) {
        if (!match(line, /ICU_LOCALE = \047[^\047]*/) && !match(line, /(LOCALE|LC_COLLATE) = \047[^\047]*/)) return
        old = substr(line, RSTART, RLENGTH)
        sub(/.*\047/, "", old)
        if (language(old) != language(locale))
            note("changed: text now sorts by locale " locale " instead of " old "; to keep the order, create the add-on with --locale " old)
    }
    function unwanted(line) {
        if (line ~ /^CREATE DATABASE /) compare_locale(line)
        if (line ~ /^ALTER DATABASE [^ ]* SET .*;\r?$/) {
            if ($5 ~ /^"?search_path/) has_search_path = 1
            keep_setting(substr(line, index(line, " SET ") + 5))
            return 1
        }
        if (line ~ /^ALTER ROLE [^ ]* IN DATABASE [^ ]* SET .*;\r?$/ && $3 == database_owner) {
            keep_setting(substr(line, index(line, " SET ") + 5), "ROLE CURRENT_USER IN ")
            return 1
        }
        if (line ~ /^ALTER .* OWNER TO ([^ ;"\047]*|("[^"]*")+);\r?$/) {
            sub(/.* OWNER TO /, "", line); sub(/;\r?$/, "", line)
            if ($2 == "DATABASE") database_owner = line
            if (!owners[line]++ && line != database && line != "pg_database_owner") note("changed: the app now owns the objects of role " line)
            return 1
        }
        if (line ~ /^(GRANT|REVOKE|ALTER DEFAULT PRIVILEGES) /) {
            role = line; sub(/.* (TO|FROM) /, "", role); sub(/[ ;].*/, "", role)
            return line ~ / ON DATABASE / || drop("privileges of " role)
        }
        if (line ~ /^(CREATE|ALTER|COMMENT ON) EVENT TRIGGER /) return drop("event triggers")
        if (line ~ /^(CREATE|ALTER|COMMENT ON) SUBSCRIPTION /) return drop("subscriptions")
        # Only a superuser can publish tables without naming them.
        if (match(line, /^(CREATE|ALTER|COMMENT ON) PUBLICATION (("[^"]*")+|[^ ;]*)/)) {
            publication = substr(line, 1, RLENGTH); action = substr(line, RLENGTH + 1)
            sub(/^(CREATE|ALTER|COMMENT ON) PUBLICATION /, "", publication)
            if (action ~ /^ FOR ALL /) unpublished[publication]
            return (publication in unpublished || action ~ /^ ADD (ALL )?TABLES IN SCHEMA /) && drop("publications of all tables or of schemas")
        }
        if (line ~ /^ALTER ROLE /) return drop("the role setting " (match(line, / SET [^ ]*/) ? substr(line, RSTART + 5, RLENGTH - 5) : ""))
        if (line ~ /^ALTER DATABASE /) return drop("database properties")
        if (line ~ /^SET default_tablespace /) return line ~ /\047\047/ || drop("tablespaces")
        if (line ~ /^CREATE EXTENSION IF NOT EXISTS "?pg_stat_statements"? /)
            return ENVIRON["ADDON_EXTENSIONS"] ~ /pg_stat_statements/ || drop("the extension pg_stat_statements")
        return line ~ /^(DROP|(RE)?SET SESSION AUTHORIZATION) / ||
            line ~ /^ALTER TABLE .* DROP (CONSTRAINT (IF EXISTS )?([^ ;"\047]*|("[^"]*")+)|DEFAULT);\r?$/ ||
            line ~ /^(CREATE|SECURITY LABEL .* ON) DATABASE / ||
            line ~ /^COMMENT ON EXTENSION / ||
            line ~ /^COMMENT ON SCHEMA "?public"? / && owns_public != "t" ||
            line ~ /^SELECT pg_catalog.lo_unlink/ ||
            line ~ /^CREATE SCHEMA "?public"?;/ ||
            line ~ /^SET transaction_timeout / ||
            line ~ /^(BEGIN|COMMIT|RESET SESSION AUTHORIZATION);/
    }
    function adapt() {
        # Functions in indexes and constraints often rely on the search path.
        if (/^SELECT pg_catalog.set_config\(\047search_path\047, \047\047/) $0 = "SET search_path = public, heroku_ext, extensions;"
        sub(/^COMMENT ON DATABASE (("[^"]*")+|[^ ]*)/, "COMMENT ON DATABASE \"" database "\"")
        # The schema of an extension that the administrator has created still exists.
        if (/^CREATE SCHEMA / && $3 != "IF") sub(/SCHEMA/, "SCHEMA IF NOT EXISTS")
        if (/^CREATE EXTENSION IF NOT EXISTS [^ ]* WITH SCHEMA /) {
            extension = $6; schema = $9
            gsub(/[";\r]/, "", extension); gsub(/[";\r]/, "", schema)
            print extension (schema == "public" || schema == "pg_catalog" ? "" : ":" schema) > (ENVIRON["WORK"] "/extensions")
            if (schema != "public" && schema != "pg_catalog" && !seen[schema]++) search_path = search_path ", \"" schema "\""
        }
        # With this off, refreshing a materialized view fails if a policy applies to the owner.
        if (/^SET row_security = off/) $0 = "SET row_security = on;"
        if (/^ALTER TABLE .* ENABLE ROW LEVEL SECURITY/) secured[$(NF - 4)]
        if (/^ALTER TABLE .* FORCE ROW LEVEL SECURITY/) forced[$(NF - 4)]
        if (/^REFRESH MATERIALIZED VIEW / && !has_views++) note("changed: materialized views were refreshed, with the rows that the app may see")
        if (/^CREATE POLICY / && match($0, / TO ("[^"]*"|[^ ,;"]*)(, ("[^"]*"|[^ ,;"]*))*[ ;]/) && substr($0, 1, RSTART) !~ /\(/) adapt_policy()
    }
    # Only the policies of a former owner pass to the app, because those of other roles would widen its access. So might dropping
    # a restrictive policy, which therefore fails the import.
    function adapt_policy(    count, names, kept, i, bare) {
        count = split(substr($0, RSTART + 4, RLENGTH - 5), names, ", ")
        for (i = 1; i <= count; i++) {
            bare = names[i]; gsub(/"/, "", bare)
            if (names[i] in owners) kept = kept ", CURRENT_USER"
            else if (/ AS RESTRICTIVE / || index(" PUBLIC public CURRENT_USER " ENVIRON["ROLES"] " ", " " bare " ")) kept = kept ", " names[i]
            else note("dropped: policy " $3 " on " $5 " for role " names[i] ", which does not exist here")
        }
        if (kept == "") skip = 1
        else $0 = substr($0, 1, RSTART) "TO" substr(kept, 2) substr($0, RSTART + RLENGTH - 1)
    }
    BEGIN { settings = ENVIRON["WORK"] "/settings.sql" }
    END {
        for (what in dropped) note("dropped: " what " (statements: " dropped[what] ")")
        if (old == "") note("note: the dump has no locale or database settings, so the add-on keeps its own; text sorts by " locale)
        for (table in secured) if (!(table in forced)) exempt++
        if (exempt) note("note: as their owner, the app bypasses the policies of tables without FORCE ROW LEVEL SECURITY (tables: " exempt ")")
        if (has_crlf) note("note: the dump has Windows line endings, which function bodies and other multi-line strings keep")
        if (search_path != "" && !has_search_path) {
            keep_setting("search_path = \"$user\", public" search_path ";")
            note("changed: added the schemas of extensions to search_path:" substr(search_path, 2))
        }
    }
    copying { print; if (/^\\\.\r?$/) copying = 0; next }
    !in_statement {
        if (/^(--|\r?$|\\(connect|encoding|restrict|unrestrict) )/) { print ""; next }
        if (/\r$/) has_crlf = 1
        in_statement = 1
        skip = unwanted($0)
        if (!skip) adapt()
        is_copy = /^COPY /
    }
    {
        # Errors report the line numbers of the original.
        print (skip ? "" : $0)
        rest = $0
        while (rest != "") {
            if (quote != "") {
                if (!(at = index(rest, quote))) break
                rest = substr(rest, at + length(quote))
                quote = ""
            } else if (match(rest, /["\047;]|--|\$([A-Za-z_][A-Za-z_0-9]*)?\$/)) {
                token = substr(rest, RSTART, RLENGTH)
                rest = substr(rest, RSTART + RLENGTH)
                if (token == "--") break
                if (token == ";") { in_statement = 0; copying = is_copy } else quote = token
            } else break
        }
    }'
}

# Rejects a dump with extensions that the app's user cannot create. A dump is never loaded as a superuser.
require_extensions() {
    # A hosted server may have its own rules.
    [ "$ADDON_MODE" = managed ] || return 0
    flags=$(query --set wanted="$(paste -sd ' ' "$work/extensions")" --file=- <<'SQL'
SELECT string_agg('--extension ' || wanted, ' ') FROM unnest(string_to_array(:'wanted', ' ')) wanted
WHERE NOT EXISTS (SELECT FROM pg_available_extension_versions
    WHERE name = split_part(wanted, ':', 1) AND (installed OR trusted OR NOT superuser));
SQL
    )
    [ -z "$flags" ] || reject "the dump requires extensions that are not enabled; run \`onward addon set APP postgres $flags\` with your app's name"
}

restore() {
    create_work_directory
    receive_backup
    # After a failover, the server is new and `ensure` may not have run yet.
    [ "$ADDON_MODE" != managed ] || provision
    connect_as_app
    if [ "$(head -c 5 "$work/dump" | tr -d '\0')" = PGDMP ]; then
        pg_restore --create --file="$work/unpacked" "$work/dump" ||
            reject "the dump is truncated, corrupt or from a newer pg_dump (then use --format=plain)"
        mv "$work/unpacked" "$work/dump"
    fi
    case $(tail -c 300 "$work/dump" | tr -d '\0') in
    *'-- PostgreSQL database cluster dump complete'*) reject "cannot restore the output of pg_dumpall; use pg_dump for one database" ;;
    *'-- PostgreSQL database dump complete'*) ;;
    *) reject 'the dump is truncated or not from pg_dump: it must end with "-- PostgreSQL database dump complete"' ;;
    esac
    cat >"$work/clear.sql" <<'SQL'
SET client_min_messages = error;
SET statement_timeout = 0;
SELECT pg_advisory_xact_lock(hashtext('onward restore'));
-- An open transaction of the app would block the restore.
SELECT pg_terminate_backend(pid) FROM pg_stat_activity
WHERE datname = current_database() AND usename = current_user AND pid <> pg_backend_pid()
    AND xact_start IS NOT NULL AND wait_event IS DISTINCT FROM 'advisory';
DROP OWNED BY CURRENT_USER CASCADE;
CREATE SCHEMA IF NOT EXISTS public;
SELECT format('DELETE FROM %s %s', id::regclass, condition)
FROM pg_extension, unnest(extconfig, extcondition) AS config (id, condition) JOIN pg_class c ON c.oid = id
WHERE relkind = 'r' AND has_table_privilege(id, 'DELETE') AND extname = ANY (string_to_array(:'extensions', ' ')) \gexec
SQL
    portable_sql <"$work/dump" >"$work/dump.sql"
    rm "$work/dump"
    cd "$work" || exit
    require_extensions
    sql --single-transaction --set extensions="$(cut -d : -f 1 extensions | paste -sd ' ')" \
        --file=clear.sql --file=dump.sql --file=settings.sql || {
        # After a lost connection, the outcome of the commit is unknown.
        [ $? = 3 ] || fail "the restore was interrupted"
        reject "the restore failed and was rolled back"
    }
    cat notes >&2
}
