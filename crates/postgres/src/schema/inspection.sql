-- Finds who else could make the functions run their code. It calls no function of the schema, because a stranger may
-- have written it.
SELECT substring(prosrc FROM '[0-9]+')::integer AS version, pg_get_userbyid(creator) AS creator,
  CASE WHEN NOT pg_has_role(creator, nspowner, 'MEMBER') AND pg_get_userbyid(creator) <> current_user THEN format(
    'expected the functions of the schema %1$I to belong to its owner %2$s, but %3$s has created them; '
    'if you trust that role, run ALTER SCHEMA %1$I OWNER TO %3$s', nspname, nspowner::regrole, creator::regrole
  ) END AS distrust,
  (
    SELECT format('expected that only the role %s can change the schema %I, but ', creator::regrole, nspname) || string_agg(
      DISTINCT format(finding, CASE WHEN who = 0 THEN 'PUBLIC' ELSE who::regrole::text END, what, creator::regrole), ', and '
    )
    FROM (
      SELECT nspowner, '%1$s owns it (run ALTER SCHEMA %2$s OWNER TO %3$s)', quote_ident(nspname)
      UNION ALL
      SELECT grantee, '%1$s may create in it (run REVOKE CREATE ON SCHEMA %2$s FROM %1$s)', quote_ident(nspname)
        FROM aclexplode(nspacl) WHERE privilege_type = 'CREATE' AND grantee <> nspowner
      UNION ALL
      SELECT grantee, '%1$s may add triggers or foreign keys to its tables (run the SQL of the schema again)', ''
        FROM pg_class, aclexplode(relacl) WHERE relnamespace = namespace.oid AND privilege_type IN ('TRIGGER', 'REFERENCES')
      UNION ALL
      SELECT grantee, '%s may add foreign keys to a column of %s (revoke REFERENCES)', attrelid::regclass::text
        FROM pg_class, pg_attribute, aclexplode(attacl)
        WHERE relnamespace = namespace.oid AND attrelid = pg_class.oid AND privilege_type = 'REFERENCES'
      UNION ALL
      SELECT referrer.relowner, '%s owns the table %s, whose foreign key refers to it (drop the key)', conrelid::regclass::text
        FROM pg_constraint, pg_class referrer, pg_class referred
        WHERE referrer.oid = conrelid AND referred.oid = confrelid AND referred.relnamespace = namespace.oid
      UNION ALL
      SELECT proowner, '%s owns the function %s (drop it)', oid::regprocedure::text FROM pg_proc WHERE pronamespace = namespace.oid
      UNION ALL
      SELECT typowner, '%s owns the table or type %s (drop it)', oid::regtype::text
        FROM pg_type WHERE typnamespace = namespace.oid AND typelem = 0
      UNION ALL
      SELECT pg_proc.proowner, '%s owns the function of a trigger on %s (drop the trigger)', tgrelid::regclass::text
        FROM pg_trigger, pg_class, pg_proc WHERE pg_class.oid = tgrelid AND pg_proc.oid = tgfoid AND relnamespace = namespace.oid
    ) findings (who, finding, what)
    WHERE CASE WHEN who = 0 THEN true ELSE NOT pg_has_role(who, creator, 'MEMBER') END
  ) AS strangers
FROM pg_namespace namespace
  LEFT JOIN pg_proc version ON pronamespace = namespace.oid AND proname = 'version' AND pronargs = 0,
  coalesce(version.proowner, (SELECT oid FROM pg_roles WHERE rolname = current_user)) creator
WHERE namespace.oid = to_regnamespace('wingbeat')
