"""SQL that makes a new cluster deterministic, and makes it report DDL, sleeps and random draws.

Built-in functions are renamed, and replaced by functions that send a notice with one of the
SQLSTATEs below. Such notices never reach a program. Random values come from the session's own
generator, which is seeded when the session begins.
"""

from __future__ import annotations

from happysim.programs.fidelity.postgres import FORMS

# DDL that defines a type, whose OID clients see; other DDL; and DDL on temporary objects.
NEW_TYPE, DDL, TEMPORARY = b"HS001", b"HS002", b"HS003"
# A unique value was drawn; `random()` was called; a sleep begins, for so many microseconds.
UNIQUE, RANDOM, SLEEP = b"HS004", b"HS005", b"HS006"
# DDL outside the schema `public`, which `UNDO` does not undo.
LASTING = b"HS007"
# A function was called in a form that is not listed. The message is its signature.
UNLISTED = b"HS008"
CODES = frozenset({NEW_TYPE, DDL, TEMPORARY, UNIQUE, RANDOM, SLEEP, LASTING, UNLISTED})

# A part of another object, such as an identity sequence or a member of an extension, can only be
# dropped with its owner. Each drop may cascade, so the next object is looked up after it.
UNDO = b"""do $$ declare made record; begin loop
    select classid, objid into made from pg_depend it
        where refclassid = 'pg_namespace'::regclass and refobjid = 2200 and not exists (
            select from pg_depend where (classid, objid, objsubid) = (it.classid, it.objid, 0)
            and deptype in ('i', 'e'))
        order by objid limit 1;
    exit when not found;
    execute (select format('drop %s %s cascade', type, identity)
        from pg_identify_object(made.classid, made.objid, 0));
end loop; end $$"""
_IS_UNDONE = """(object_type in ('trigger', 'policy', 'rule')
    or schema_name in ('public', 'pg_temp') and object_type in (
        'table', 'table column', 'table constraint', 'index', 'sequence', 'view',
        'materialized view', 'function', 'procedure', 'type')) is true"""

# Real transaction IDs differ between runs, so a transaction that asks for its ID gets the next of a
# sequence. A file has the real ID for each, because a table would hide those of open transactions.
# Its entries from other runs belong to transactions that have ended, as all do at a restored state.
_TRANSACTION_IDS = """create unlogged sequence happysim.xids start 1000;
create function happysim.real_xids() returns xid8[] language sql as $$
    select coalesce(pg_read_file('happysim_xids', 0, 100000000, true), '{}')::xid8[] $$;
create function pg_catalog.txid_current() returns int8 security definer language plpgsql as $$
declare
    reals xid8[] := happysim.real_xids();
    shown int := array_position(reals, happysim_pg_current_xact_id());
begin
    if shown is null then
        select setval('happysim.xids', last_value + 1) into shown from happysim.xids;
        reals[shown] := happysim_pg_current_xact_id();
        execute format('copy (select %L) to %L',
            reals, current_setting('data_directory') || '/happysim_xids');
    end if;
    return shown;
end $$;
create function pg_catalog.pg_current_xact_id() returns xid8 language sql as $$
    select txid_current()::text::xid8 $$;
create function pg_catalog.txid_current_if_assigned() returns int8 language sql as $$
    select txid_current() where happysim_txid_current_if_assigned() is not null $$;
create function pg_catalog.pg_current_xact_id_if_assigned() returns xid8 language sql as $$
    select txid_current_if_assigned()::text::xid8 $$;
create function pg_catalog.pg_current_snapshot() returns pg_snapshot
stable security definer language plpgsql as $$
declare
    reals xid8[] := happysim.real_xids();
    own int := (select at from generate_subscripts(reals, 1) at
        where reals[at] = happysim_pg_current_xact_id_if_assigned());
    others int[] := array(select at from generate_subscripts(reals, 1) at
        where at is distinct from own
        and not pg_visible_in_snapshot(reals[at], happysim_pg_current_snapshot()));
    ended int := (select last_value from happysim.xids);
begin
    while ended = own or ended = any(others) loop
        ended := ended - 1;
    end loop;
    others := array(select at from unnest(others) at where at < ended);
    return format('%s:%s:%s',
        least(own, others[1], ended + 1), ended + 1, array_to_string(others, ','));
end $$;
create function pg_catalog.txid_current_snapshot() returns txid_snapshot stable language sql as $$
    select pg_current_snapshot()::text::txid_snapshot $$;"""

_LISTED = ", ".join(
    f"('{name}', '{types}')" for types, names in FORMS.items() for name in names.split()
)
# Replaces each form of a listed function that is not listed itself, and the ranges of `random`.
_OTHER_FORMS = f"""do $$ declare form record; body text; begin
for form in with listed(name, types) as (values {_LISTED})
    select oid, proname, pronargs, oidvectortypes(proargtypes) as types,
        pg_get_function_arguments(oid) as arguments, pg_get_function_result(oid) as result,
        (proname, oidvectortypes(proargtypes)) in (table listed) as is_listed
    from pg_proc where pronamespace = 11 and proname in (select name from listed) order by oid
loop
    if not form.is_listed then
        body := format('raise info sqlstate %L using message = %L; raise feature_not_supported;',
            '{UNLISTED.decode()}', format('%s(%s)', form.proname, form.types));
    elsif form.proname = 'random' and form.pronargs = 2 then
        body := 'raise info sqlstate ''{RANDOM.decode()}''; return happysim_random($1, $2);';
    else
        continue;
    end if;
    update pg_proc set proname = 'happysim_' || proname where oid = form.oid;
    execute format('create function pg_catalog.%I(%s) returns %s strict language plpgsql as %L',
        form.proname, form.arguments, form.result, 'begin ' || body || ' end');
end loop; end $$;"""

# In single-user mode, a statement ends at a semicolon and an empty line.
SCRIPT = f"""
set allow_system_table_mods = on;

{_OTHER_FORMS}

create schema happysim;
grant usage on schema happysim to public;
create table happysim.pids (real int primary key, shown int);
update pg_proc set proname = 'happysim_' || proname where pronamespace = 11 and (
    proname like 'pg\\_sleep%' or pronargs = 0 and proname in (
        'random', 'gen_random_uuid', 'pg_backend_pid', 'txid_current', 'pg_current_xact_id',
        'txid_current_if_assigned', 'pg_current_xact_id_if_assigned', 'txid_current_snapshot',
        'pg_current_snapshot'));

create function happysim.unique_hex() returns text language plpgsql as $$ begin
    raise info sqlstate '{UNIQUE.decode()}';
    return md5(float8send(happysim_random()) || float8send(happysim_random()));
end $$;
create function pg_catalog.gen_random_uuid() returns uuid language sql as $$
    select overlay(overlay(happysim.unique_hex() placing '4' from 13) placing '8' from 17)::uuid $$;
create function pg_catalog.random() returns float8 language plpgsql as $$ begin
    raise info sqlstate '{RANDOM.decode()}';
    return happysim_random();
end $$;

create function pg_catalog.pg_sleep(seconds float8) returns void strict language plpgsql as $$
declare micro int8 := ceil(seconds * 1e6 - 0.01); begin
    if micro > 0 then
        raise info sqlstate '{SLEEP.decode()}' using message = micro;
        perform happysim_pg_sleep((micro - 0.5) / 1e6);
    end if;
end $$;
create function pg_catalog.pg_sleep_until(timestamptz) returns void strict language sql as $$
    select pg_sleep(extract(epoch from $1 - clock_timestamp())::float8) $$;
create function pg_catalog.pg_sleep_for(interval) returns void strict language sql as $$
    select pg_sleep_until(clock_timestamp() + $1) $$;

create function pg_catalog.pg_backend_pid() returns int stable language sql as $$
    select current_setting('happysim.pid')::int $$;
create or replace view pg_catalog.pg_locks as
    select locktype, database, relation, page, tuple, null::text as virtualxid,
        null::xid as transactionid, classid, objid, objsubid, null::text as virtualtransaction,
        case when pid = happysim_pg_backend_pid() then pg_backend_pid() else shown end as pid,
        mode, granted, fastpath, waitstart
    from pg_lock_status() left join happysim.pids on real = pid order by 12, 1, 13, 9, 3;

{_TRANSACTION_IDS}

create function happysim.on_ddl() returns event_trigger security definer language plpgsql as $$
declare made record; begin
    if exists (select from pg_event_trigger_ddl_commands() where not {_IS_UNDONE})
    then raise info sqlstate '{LASTING.decode()}'; end if;
    for made in select * from pg_event_trigger_ddl_commands() loop
        raise info using errcode = case
            when made.schema_name = 'pg_temp' then '{TEMPORARY.decode()}'
            when made.object_type in ('type', 'extension') then '{NEW_TYPE.decode()}'
            else '{DDL.decode()}' end;
        continue when made.command_tag <> 'CREATE EXTENSION';
        for made in select oid::regproc as name, proname from pg_proc where prolang = 13 and
            proname ~ '^(uuid_generate_v(1|1mc|4)|gen_random_(uuid|bytes))$' loop
            execute format('create or replace function %I.%I%s', (
                select nspname from pg_namespace n, pg_proc p
                where p.oid = made.name and n.oid = pronamespace), made.proname, case
                when made.proname = 'gen_random_bytes' then $f$(int) returns bytea language sql as
                    'select substr(decode(string_agg(happysim.unique_hex(), ''''), ''hex''), 1, $1)
                    from generate_series(0, $1 / 16)' $f$
                else $f$() returns uuid language sql as 'select pg_catalog.gen_random_uuid()'$f$
                end);
        end loop;
    end loop;
end $$;
create function happysim.on_drop() returns event_trigger language plpgsql as $$ begin
    if exists (select from pg_event_trigger_dropped_objects() where original and not is_temporary)
    then raise info sqlstate '{DDL.decode()}'; end if;
    if exists (select from pg_event_trigger_dropped_objects() where original and not {_IS_UNDONE})
    then raise info sqlstate '{LASTING.decode()}'; end if;
end $$;

create function happysim.session(custom text[]) returns setof text language plpgsql as $$
declare held record; lock text; depth int; is_held bool; begin
    return query select format('select pg_catalog.set_config(%L, %L, false)', name, value)
        from (select name, 1 as rank from pg_settings
                where source = 'session' and name !~ '^transaction_'
            union select unnest(custom), 1
            union select 'session_authorization', 2
                where session_user <> current_setting('happysim.user')
            union select 'role', 3 where current_setting('role') <> 'none') names,
        current_setting(name, true) value where value is not null order by rank, name;
    return query select format('listen %I', name) from pg_listening_channels() name order by 1;
    for held in select * from pg_lock_status() where locktype = 'advisory'
        and pid = happysim_pg_backend_pid() order by classid, objid, objsubid, mode loop
        lock := 'lock' || case held.mode when 'ShareLock' then '_shared' else '' end || case
            when held.objsubid = 2 then format('(%s, %s)', held.classid::int, held.objid::int)
            else format('(%L::int8)', held.classid::int8 << 32 | held.objid::int8) end;
        depth := 0;
        loop
            execute 'select pg_advisory_un' || lock into is_held;
            exit when not is_held;
            depth := depth + 1;
        end loop;
        for again in 1..depth loop
            execute 'select pg_advisory_' || lock;
            return next 'select pg_catalog.pg_advisory_' || lock;
        end loop;
    end loop;
end $$;

create event trigger happysim_ddl on ddl_command_end execute function happysim.on_ddl();
create event trigger happysim_drop on sql_drop execute function happysim.on_drop();
alter event trigger happysim_ddl enable always;
alter event trigger happysim_drop enable always;

"""
