//! The tables and functions of one cluster. Users' databases and migrations have copies of them, so a change needs a
//! new version of the schema. Its SQL must upgrade the current version, and keep the current functions for the nodes
//! that still call them.

mod installer;

use std::fmt;

use wingbeat_engine::{Cluster, Fault};

pub(crate) use self::installer::Installer;

const SCRIPT: &str = include_str!("script.sql");
const BATCHES: &str = include_str!("batches.sql");
const ONLINE: &str = include_str!("online.sql");
const RIGHTS: &str = include_str!("rights.sql");
const INSPECTION: &str = include_str!("inspection.sql");

const PARTS: [&str; 8] = [
    include_str!("upgrade.sql"),
    include_str!("session.sql"),
    include_str!("restore.sql"),
    include_str!("outbox.sql"),
    include_str!("moving.sql"),
    include_str!("log.sql"),
    include_str!("packets.sql"),
    include_str!("leases.sql"),
];

/// The schema of the cluster `default`. The SQL files use this name, which `rename` replaces for other clusters.
const DEFAULT: &str = "wingbeat";

/// The version of the schema that this release creates.
pub(crate) const VERSION: i32 = 4;

/// The oldest version that this release can use. It lacks only `batches.sql` and `online.sql`.
const MIN_VERSION: i32 = 2;

/// PostgreSQL cuts names after 63 bytes, so longer cluster names could share a schema.
const MAX_CLUSTER_BYTES: usize = 63 - "wingbeat_".len();

/// The name of a cluster's schema. `Display` writes it as an SQL identifier, in quotes where they are needed.
#[derive(Clone, Debug)]
pub(crate) struct Schema(String);

impl Schema {
    pub(crate) fn of(cluster: &str) -> Result<Self, Fault> {
        // A valid cluster name has no character that could end the quotes around the schema's name.
        Cluster::parse(cluster)?;
        match cluster.len() {
            _ if cluster == "default" => Ok(Self(DEFAULT.into())),
            ..=MAX_CLUSTER_BYTES => Ok(Self(format!("\"{DEFAULT}_{cluster}\""))),
            length => Err(format!(
                "expected a cluster name of at most {MAX_CLUSTER_BYTES} characters for PostgreSQL, got {length}"
            )
            .into()),
        }
    }

    /// The statement that creates the schema, or upgrades it.
    pub(crate) fn sql(&self) -> String {
        let script =
            SCRIPT.replace("{inspection}", INSPECTION).replace("{rights}", RIGHTS).replace("{batches}", BATCHES);
        self.rename(&script.replace("{online}", ONLINE).replace("{parts}", &PARTS.join("\n")))
    }

    fn rename(&self, sql: &str) -> String {
        // The SQL files have the name of the schema only before one of these characters.
        let mut renamed = sql.to_owned();
        for next in ['.', ';', '\''] {
            renamed = renamed.replace(&format!("{DEFAULT}{next}"), &format!("{self}{next}"));
        }
        renamed
    }
}

impl fmt::Display for Schema {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn another_cluster_changes_the_name_of_the_schema_and_nothing_else() {
        let sql = Schema::of("Shop-2").unwrap().sql().replace("\"wingbeat_Shop-2\"", "");
        let rest: Vec<_> = sql.match_indices(DEFAULT).map(|(at, _)| &sql[at..at + 16]).collect();
        assert_eq!(rest, ["wingbeat_dropped"]);
    }

    /// Migration tools such as Knex take a `?` for a parameter, even in a string or a comment.
    #[test]
    fn the_schema_has_no_question_mark() {
        assert!(!Schema(DEFAULT.into()).sql().contains('?'));
    }

    #[test]
    fn a_name_that_postgres_would_cut_or_run_is_refused() {
        assert!(Schema::of(&"a".repeat(54)).is_ok());
        assert!(Schema::of(&"a".repeat(55)).is_err() && Schema::of("a\"; DROP TABLE b").is_err());
    }
}
