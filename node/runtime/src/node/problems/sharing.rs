//! Quotas that are nearly reached, and what users take from each other.

use kvs_core::audit::Subject;
use kvs_storage::pool::Shortage;
use kvs_system::format::size;
use kvs_system::open_files::OpenFiles;

use super::{Code, Facts, Problem};
use crate::database::Database;

const WARNING_PERCENT: u64 = 80;
const MAX_NAMED: usize = 10;

pub(super) fn problems(facts: &Facts<'_>) -> Vec<Problem> {
    let database = &facts.node.database;
    of_quotas(database)
        .chain(of_pools(database))
        .chain(OpenFiles::were_short().then(of_files))
        .collect()
}

fn of_quotas(database: &Database) -> impl Iterator<Item = Problem> {
    let near =
        database.quotas().levels().into_iter().filter(|level| level.percent() >= WARNING_PERCENT);
    near.take(MAX_NAMED).map(|level| {
        Problem::new(Code::QuotaNearlyReached, "a prefix is at or near its quota", level.advice())
            .with_unlogged_detail(level.to_string())
    })
}

fn of_pools(database: &Database) -> impl Iterator<Item = Problem> {
    let pools = database.pools();
    let [count, bytes]: [fn(usize) -> String; 2] =
        [|count| count.to_string(), |bytes| size(bytes as u64)];
    let refusing = [
        (
            &pools.streams,
            "streams",
            count,
            "leaks watches, or raise `limits.streams_total` and `limits.streams_per_caller`",
        ),
        (
            &pools.blocking_queries,
            "blocking queries",
            count,
            "leaks requests, or raise `limits.blocking_queries`",
        ),
        (
            &pools.responses,
            "memory for requests and responses",
            bytes,
            "uploads much at once or reads large responses slowly, or add nodes",
        ),
        (
            &pools.write_queue,
            "room in its write queue",
            bytes,
            "writes too much at once, or raise `queue_size`",
        ),
    ];
    refusing.into_iter().filter_map(move |(pool, what, amount, advice)| {
        let Shortage { user, held, capacity } = pool.shortage()?;
        let (user, held, capacity) = (name(database, user), amount(held), amount(capacity));
        let cause = format!(
            "this node has refused requests for lack of {what}: {user} held {held} of {capacity}"
        );
        Some(Problem::new(
            Code::ShareUsedUp,
            cause,
            format!("look for a program of that user that {advice}"),
        ))
    })
}

fn name(database: &Database, user: Subject) -> String {
    match user {
        Subject::User(id) => {
            match database.authenticator().directory().user_by_id(id, database.now()) {
                Some(user) => format!("the user {:?}", user.name.as_str()),
                None => format!("the user {id}"),
            }
        }
        Subject::Anonymous | Subject::Address(_) => "callers without credentials".to_owned(),
        Subject::Socket => "callers on the admin socket".to_owned(),
        Subject::Node | Subject::Peer(_) => "the node itself".to_owned(),
    }
}

fn of_files() -> Problem {
    let limit = OpenFiles::current().limit();
    Problem::new(
        Code::OpenFilesShort,
        format!(
            "this node has refused connections for lack of file descriptors: it may open {limit} files"
        ),
        "look for a client that leaks connections, or raise `ulimit -Hn` or systemd's `LimitNOFILE` and restart the node",
    )
}
