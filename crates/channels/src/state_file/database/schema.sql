-- Version 1 of the state file. Each `checksum` covers the `user` of its row, and the columns between the two.
PRAGMA auto_vacuum = FULL;
BEGIN;
PRAGMA application_id = 0x57427374;
PRAGMA user_version = 1;

-- A row that changes gets a new number, so other servers read only the rows after the last one that they know.
CREATE TABLE revocations (
  number INTEGER PRIMARY KEY AUTOINCREMENT,
  -- For a session, the key that it has in the shared log.
  user TEXT NOT NULL,
  -- Empty for a logout.
  topic TEXT NOT NULL,
  at_ms INTEGER NOT NULL,
  checksum INTEGER NOT NULL,
  UNIQUE (user, topic)
) STRICT;
CREATE INDEX revocations_by_time ON revocations (at_ms);

-- The cutoff and the other summaries of revocations, in the form that they have in the shared log.
CREATE TABLE summaries (user TEXT NOT NULL, topic TEXT NOT NULL, at_ms INTEGER NOT NULL, checksum INTEGER NOT NULL) STRICT;

-- The servers that have stored users, until another server has taken these over.
CREATE TABLE servers (server INTEGER PRIMARY KEY) STRICT;

CREATE TABLE users (
  server INTEGER NOT NULL,
  user TEXT NOT NULL,
  is_connected INTEGER NOT NULL,
  reports TEXT NOT NULL,
  checksum INTEGER NOT NULL,
  PRIMARY KEY (server, user)
) STRICT, WITHOUT ROWID;
COMMIT;
