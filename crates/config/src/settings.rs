//! The table of all settings, in the order of the default configuration file.

use std::{
    net::{IpAddr, Ipv4Addr},
    path::PathBuf,
};

use kvs_types::SiteName;

use crate::{
    address::AdvertiseAddress,
    choice::{ClientName, Durability, LogFormat, LogLevel},
    field::settings,
    issuer::OidcIssuer,
    quantity::{Duration, Size},
    value::{between, one_of},
};

/// The settings that the help of commands lists. All others are advanced: they are options too, but only the manual and
/// `kvs config default` describe them.
pub const BASIC_SETTINGS: [&str; 7] =
    ["node_id", "bind_address", "port", "data_dir", "seed_nodes", "auth_enabled", "log_level"];

settings! {
    /// All settings of a node.
    settings {
        /// Display name of the node: 1 to 253 bytes without control characters. Default: the host name. The
        /// id of the node is a separate UUID.
        node_id: Option<String> = None;

        /// Name of the store, such as `prod`, for the web console and for questions before changes: up to 63
        /// letters, digits, `.`, `-` and `_`. Give all nodes of a cluster the same name, and each edge its own.
        /// Anyone who reaches the node can read it. Default: none.
        store_name: Option<String> = None;

        /// Address to listen on for clients. A loopback address accepts only connections from this machine;
        /// 0.0.0.0 accepts IPv4 on all interfaces, and IPv6 too if `advertise_address` is an IPv6 address; ::
        /// accepts both.
        bind_address: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);

        /// TCP port for clients. 0 selects a free port.
        port: u16 = 8080, between(0, 65_535);

        /// Folder for all data of the node, created if it does not exist. A relative path in a file is
        /// relative to the folder of that file, one in a variable or option to the current folder. Each node
        /// needs its own folder.
        data_dir: PathBuf = PathBuf::from("./data");

        /// Refuses writes of clients with 403. Reads are served.
        read_only: bool = false;

        /// Minimum severity of log messages. A lower one is slower and needs more disk space. The log never
        /// contains values or credentials. Reloaded without a restart.
        log_level: LogLevel = LogLevel::Info;

        /// Format of the log: text for people, json for log collectors.
        log_format: LogFormat = LogFormat::Text;

        /// When a write is acknowledged: `sync` after it is on disk, `async` before, with a flush within
        /// `flush_interval`. `async` is faster for clients that write one key at a time, but loses the last
        /// writes in a power failure.
        durability: Durability = Durability::Sync;

        /// Maximum time from an acknowledged write to its flush, with `durability: async`. Longer: fewer
        /// flushes, but more writes lost in a power failure.
        flush_interval: Duration = Duration::millis(100),
            between(Duration::millis(1), Duration::seconds(10));

        /// Compresses values with zstd if that makes them smaller.
        compression_enabled: bool = true;

        /// Compression level of zstd. Higher: smaller files, but slower writes.
        compression_level: i32 = 3, between(1, 19);

        /// Time to live of values that have none from their write or a prefix. Default: values do not expire.
        default_ttl: Option<Duration> = None, between(Duration::seconds(1), Duration::MAX);

        /// Keeps older versions of each key, which can be listed and restored.
        revision_history_enabled: bool = true;

        /// Number of older versions to keep for each key. Writes that repeat a value do not push out the
        /// values before it. More: longer history, but proportionally more disk space.
        revisions: u32 = 3, between(1, 255);

        /// Time from its replacement after which an older version is not shown, even if there are fewer than
        /// `revisions`. It is deleted with the next write of the key. Default: no limit.
        revision_max_age: Option<Duration> = None,
            between(Duration::minutes(1), Duration::MAX);

        /// How long deleted and expired keys are known as such, for 404 responses and `_changes`. In a
        /// cluster, they are kept for longer while a member does not know of the deletion, so that it cannot
        /// restore the key. Longer: more disk space for deleted keys.
        tombstone_retention: Duration = Duration::hours(24),
            between(Duration::seconds(1), Duration::MAX);

        /// Tolerated difference between clocks. A clock that differs from most others of its site by a
        /// quarter of it is outvoted. Larger: fewer warnings, but writes of a node whose clock is ahead win
        /// over later ones for longer.
        max_clock_drift: Duration = Duration::seconds(60),
            between(Duration::seconds(1), Duration::hours(1));

        /// Leaves of the digest tree, which is in memory. 1048576 need 22 MB and suit millions of keys; 65536
        /// need 1.4 MB and suit small installations. The default is 65536 if the node has less than 1 GiB.
        digest_leaves: u32 = 1_048_576, one_of(&[65_536, 1_048_576]);

        /// Memory for data that was read from disk. Larger: fewer reads from disk. With `write_buffer`,
        /// `queue_size` and the digest tree, this is most of the memory of a node. The defaults of all three
        /// are smaller if the node has less than about 900 MiB, such as in a container with a memory limit.
        block_cache: Size = Size::mib(256), between(Size::mib(8), Size::gib(1024));

        /// Memory for writes that are not in sorted files yet. Larger: fewer and larger files, but a longer
        /// start after a crash.
        write_buffer: Size = Size::mib(128), between(Size::mib(4), Size::gib(64));

        /// Disk space that writes leave free for flushes and compactions. With less free space, writes get
        /// 507, and reads are served. Smaller: more space for data, but a full disk can stop the store.
        disk_reserve: Size = Size::mib(256), between(Size::mib(16), Size::gib(64));

        /// Maximum size of writes that wait for the disk. Above it, writes get 503 with Retry-After. Larger:
        /// accepts longer bursts, but with more latency and memory.
        queue_size: Size = Size::mib(64), between(Size::mib(1), Size::gib(4));

        /// How long a node that stops still serves requests while it asks clients to use other nodes. Longer:
        /// more time for load balancers to notice, but slower restarts. 0: stops at once.
        drain_delay: Duration = Duration::millis(0),
            between(Duration::millis(0), Duration::minutes(5));

        /// Maximum time for requests in flight when the node stops, after `drain_delay`. Longer: slower
        /// restarts. Shorter: clients see broken connections.
        drain_timeout: Duration = Duration::seconds(10),
            between(Duration::millis(100), Duration::minutes(10));

        /// How long a connection of a client can be idle before the node closes it. This must be longer than
        /// the idle timeout of a load balancer, or some requests get 502: 60 s for AWS and nginx, 600 s for
        /// Google Cloud, an hour for Envoy unless its `idle_timeout` is shorter. Longer: abandoned
        /// connections use file descriptors for longer.
        idle_timeout: Duration = Duration::seconds(620),
            between(Duration::seconds(1), Duration::hours(24));

        /// Accepts plain HTTP from other machines, for a proxy or a service mesh that encrypts the traffic. Otherwise
        /// they need TLS, except for health checks and metrics without a token. Plain HTTP on loopback always works.
        /// Default: false, but true on a node that served plain HTTP to other machines before release 0.6. Reloaded
        /// without a restart.
        allow_plain_http: Option<bool> = None;

        /// Further addresses and host names for the certificate from the store's own CA, such as the address of a load
        /// balancer or the public address behind NAT. It always has the node's own, and the host name that the client
        /// asks for.
        certificate_names: Vec<String> = Vec::new();

        /// Origins of web pages that can call this node from a browser, such as `https://app.example.org`, or
        /// `*` for all. Default: none. Pages of other origins can neither read responses nor write without a
        /// token.
        cors_allowed_origins: Vec<String> = Vec::new();

        /// Serves the web console at /console/.
        console_enabled: bool = true;

        /// Serves the key-value API of Consul below /v1/, for its clients. Otherwise requests there get 501.
        consul_api_enabled: bool = true;

        /// Name of the datacenter for clients of Consul. Requests for another one get 500.
        consul_datacenter: String = "dc1".to_owned();

        /// Accepts `cas` from clients of Consul in a cluster of several nodes. Each node then decides on its own,
        /// so two clients can both succeed: this is no lock. Otherwise, `cas` gets 501 there.
        consul_cas_in_cluster: bool = false;

        /// Serves /members/ without authentication. Otherwise it requires `admin:cluster:read`.
        members_public: bool = true;

        /// Serves /metrics without authentication. Metrics contain no keys or values. Otherwise they require
        /// `admin:cluster:read`.
        metrics_public: bool = true;

        /// Requires authentication for keys, and enables administration of users and tokens. If it is off,
        /// anyone who reaches the port can read and write all keys.
        auth_enabled: bool = true;

        /// Allows reads without credentials, as far as the modes of keys permit them to others. Without
        /// `auth_enabled`, all reads are allowed.
        allow_anonymous_read: bool = false;

        /// Allows writes without credentials, as far as the modes of keys permit them to others, but no
        /// deletes. Without `auth_enabled`, all writes and deletes are allowed.
        allow_anonymous_write: bool = false;

        /// Lets all readers of this store read the private keys that it has copied from a hub or an edge, and not
        /// only their group. This is for a shared edge whose readers are all anonymous.
        share_private_copies: bool = false;

        /// Default lifetime of tokens. Longer: fewer renewals, but a stolen token can be used for longer.
        token_ttl: Duration = Duration::hours(1), between(Duration::minutes(1), Duration::days(30));

        /// Maximum lifetime of tokens.
        token_max_ttl: Duration = Duration::days(30),
            between(Duration::minutes(1), Duration::MAX);

        /// Lifetime of the tokens that `kvs login` gets, at most `token_max_ttl`. Longer: fewer sign-ins, but a
        /// person who is removed at the issuer keeps access for longer.
        login_ttl: Duration = Duration::hours(12), between(Duration::minutes(1), Duration::days(30));

        /// External issuers whose tokens are accepted, by OpenID Connect: a list of mappings with issuer,
        /// audience, prefix and optionally `user_claim`, `groups_claim`, `jwks_uri` and `ca_file`. A token
        /// has the rights of the user and groups in this cluster that are named by the prefix and the claims.
        /// For the web console and `kvs login`, add `client_id`, and optionally `scopes` and either `client_secret_file` or
        /// `client_secret_env`. An issuer can be repeated with another audience and prefix; the first entry
        /// whose audience is in a token applies.
        oidc: Vec<OidcIssuer> = Vec::new();

        /// Keeps a tamper-evident audit log of all changes and denied requests. Changes while it is off are
        /// not logged.
        tamper_logging_enabled: bool = true;

        /// Entries of the audit log in one archive file. The store keeps up to twice as many, with 200 bytes
        /// each. More: fewer and larger files, but more of the log in the store.
        audit_segment: u32 = 262_144, one_of(&[256, 4_096, 65_536, 262_144, 1_048_576]);

        /// Age after which an archive of the audit log is deleted. The rest of the log can still be verified.
        /// Default: archives are kept, whatever their age.
        audit_retention: Option<Duration> = None, between(Duration::seconds(1), Duration::MAX);

        /// Maximum size of all archives of the audit log. Above it, the oldest are deleted, even if they are
        /// younger than `audit_retention`. Default: a tenth of the disk, but no limit if `audit_retention` is set or
        /// the store is from a release before 0.4.
        audit_max_size: Option<Size> = None, between(Size::kib(64), Size::gib(1024));

        /// Limits the requests and the invalid credentials of each caller on this node. A caller is a user
        /// or, without credentials, an IPv4 address or an IPv6 /64 network.
        rate_limiting_enabled: bool = true;

        /// Maximum number of requests of one caller in `rate_limit_window`, separately for reads and writes.
        /// Each item of a batch counts. They can come in one burst and are then regained steadily. The
        /// default is 100,000 a second, more than most callers can send. Smaller: protects callers from each
        /// other, but busy ones get 429. Reloaded without a restart.
        rate_limit: u32 = 6_000_000, between(1, 1_000_000_000);

        /// Period for `rate_limit` and `failed_login_limit`. Longer: allows longer bursts. Reloaded without a
        /// restart.
        rate_limit_window: Duration = Duration::minutes(1),
            between(Duration::seconds(1), Duration::hours(24));

        /// Maximum number of invalid credentials from one address in `rate_limit_window`. Above it, they get
        /// 429. After that many different ones, the node accepts only credentials from there that it already
        /// knows. Larger: attackers can guess more often. Reloaded without a restart.
        failed_login_limit: u32 = 600, between(1, 1_000_000_000);

        /// Addresses or networks of proxies whose X-Forwarded-For header is trusted. All callers behind
        /// another proxy have the same address.
        trusted_proxies: Vec<String> = Vec::new();

        /// Makes this node a member of a cluster, which may have only one. If it is off, the node has no port
        /// for other nodes.
        clustering_enabled: bool = true;

        /// Host name or address at which other nodes reach this one, followed by a port if `peer_port` is
        /// published under another number: `db1`, `10.0.0.1:19080` or `[fd00::1]:19080`. A name is resolved
        /// repeatedly. Default: `bind_address`, or if that is 0.0.0.0 or ::, the address of this machine on
        /// the route to the first seed that is another node.
        advertise_address: Option<AdvertiseAddress> = None;

        /// Other members of the cluster to join, as host:port with the port for clients, or as
        /// `peer://host:port` if the peer port is not 1000 higher. Names are resolved repeatedly, and all their
        /// addresses are used. A new node joins through any member that responds. It founds a cluster together
        /// with other new nodes only once every seed has answered that it is empty. Without seeds, it founds one
        /// unless a member finds it within seconds.
        seed_nodes: Vec<String> = Vec::new();

        /// Upper limit of the six gossip intervals for which a new node without seeds waits for members that
        /// look for it, before it founds a cluster. A node with seeds waits for all of them without a limit.
        seed_timeout: Duration = Duration::minutes(1),
            between(Duration::seconds(1), Duration::hours(1));

        /// Prevents a new node from founding a cluster: it waits for a member to join. Otherwise, new nodes
        /// found an empty store if all their seeds are empty too, even if the cluster has other members.
        /// Reloaded without a restart.
        join_only: bool = false;

        /// File with the secret that all nodes of a cluster share, created by `kvs cluster new`. Only its
        /// owner may have access. Default: cluster.kvs in `data_dir`. If that does not exist, a node on a
        /// loopback address creates it or copies that of a seed which runs as the same user; other nodes do not
        /// join a cluster. A relative path in a file is relative to the folder of that file.
        cluster_file: Option<PathBuf> = None;

        /// Port for other nodes, for both TCP and UDP. Default: port + 1000. 0 selects a free port, which
        /// only the nodes that this node joins will know.
        peer_port: Option<u16> = None, between(0, 65_535);

        /// Name of the site of this node, such as `fra`, in a store that spans several Kubernetes clusters or
        /// regions: up to 32 lowercase letters, digits or hyphens. The nodes of a site reach each other directly,
        /// and other sites through `links`.
        #[schemars(with = "Option<String>")]
        site: Option<SiteName> = None;

        /// Addresses of other sites, as host:port with their `link_port`. Only one of two sites needs the address
        /// of the other. Names are resolved at each attempt. A node with links never founds a cluster. Requires
        /// `site`. Reloaded without a restart.
        links: Vec<String> = Vec::new();

        /// TCP port for links from other sites, which is open only if `site` is set. It requires the certificate
        /// of a member, and serves only replication. Default: the peer port + 1. 0 selects a free port.
        link_port: Option<u16> = None, between(0, 65_535);

        /// File with an invitation of `kvs edge invite`, which makes this store an edge: it mirrors prefixes of a hub.
        /// Every node of the edge needs it, and reads it again when it changes. Default: the store is no edge.
        edge_file: Option<PathBuf> = None;

        /// Interval of digest comparisons with one other member after another. With more than four members, they are
        /// more frequent, so that each member has its turn within three intervals. Longer: less traffic, but writes
        /// that a replication stream missed are found later.
        sync_interval: Duration = Duration::seconds(10),
            between(Duration::seconds(1), Duration::hours(1));

        /// Interval of comparisons after one that failed or found differences.
        catchup_interval: Duration = Duration::seconds(1),
            between(Duration::millis(100), Duration::minutes(1));

        /// Interval of probes that detect unreachable members. Longer: less traffic, but slower detection, by
        /// some seconds for each second. This does not affect data.
        gossip_interval: Duration = Duration::seconds(1),
            between(Duration::millis(100), Duration::minutes(1));

        /// How long a request with a session (`Kvs-Session`) waits for writes that this node does not have yet, before it
        /// gets 503. Clients can ask for another time with `Prefer: wait=SECONDS`.
        session_wait: Duration = Duration::seconds(5),
            between(Duration::millis(0), Duration::minutes(5));

        /// Serves clients before the node has synced with its cluster after a start. Responses can then
        /// contain old values.
        serve_while_syncing: bool = false;

        /// A new node copies the older versions that were replaced within this time. Current values are always
        /// copied. Longer: slower initial sync.
        bootstrap_max_age: Duration = Duration::hours(720),
            between(Duration::hours(1), Duration::MAX);

        /// Maximum bytes a second that a new node copies during its initial sync. Default: no limit.
        bootstrap_rate: Option<Size> = None, between(Size::kib(64), Size::gib(1024));

        /// Names (`node_id`) of nodes that are fenced: they do not start until their names are removed. A
        /// running node is not stopped.
        fenced: Vec<String> = Vec::new();

        /// Schedule of backups: `daily`, which skips days without a change, `never`, or five cron fields: minute,
        /// hour, day of the month, month, day of the week, such as `0 3 * * *`. They are in UTC unless a time zone
        /// precedes them, as in `CRON_TZ=Europe/Helsinki 0 3 * * *`. Missed backups are made up for once. Default:
        /// `daily`, or `never` on an edge. Reloaded without a restart.
        backup_schedule: Option<String> = None;

        /// Age after which a backup of this node is deleted, unless it is among the newest seven. Longer: more
        /// disk space.
        backup_retention: Duration = Duration::days(7),
            between(Duration::hours(1), Duration::MAX);

        /// Location of backups: a folder, or `s3://bucket/prefix` (see `backup_s3`). Default: backups in
        /// `data_dir`, which are lost with the disk.
        backup_target: Option<String> = None;

        /// Public keys of age, such as `age1…`, for which new backups are encrypted. Each of their private keys can
        /// restore them, and nothing else can, so name two. Default: backups are not encrypted.
        backup_recipients: Vec<String> = Vec::new();
    }

    groups {
        /// Limits for a single request. Larger ones allow larger requests, but a caller can then use more
        /// memory and time at the expense of others.
        limits: Limits {
            /// Maximum size of a value, as sent, and of a file that the web console imports. Larger ones get 413.
            /// To raise it above 16MiB, raise `limits.batch_size` and `limits.answer_size` to at least the same size.
            value_size: Size = Size::mib(1), between(Size::kib(1), Size::mib(64));

            /// Maximum nesting depth of JSON. Deeper values get 400.
            json_depth: usize = 128, between(1, 1_024);

            /// Maximum size of the body of a batch. Larger ones get 413.
            batch_size: Size = Size::mib(16), between(Size::kib(1), Size::gib(1));

            /// Maximum number of items in a batch. Other writes wait while a batch is written.
            batch_items: usize = 1_000, between(1, 100_000);

            /// Maximum size of the response to a list, tree or batch. The rest is on the next page.
            answer_size: Size = Size::mib(16), between(Size::kib(64), Size::gib(1));

            /// Maximum size of all request headers together. Larger ones get 431.
            header_size: Size = Size::kib(32), between(Size::kib(8), Size::mib(1));

            /// Maximum number of open `_changes` streams and waiting polls of one user from one address.
            streams_per_caller: usize = 10_000, between(1, 100_000);

            /// Maximum number of open `_changes` streams and waiting polls on this node. Each uses a connection.
            streams_total: usize = 20_000, between(1, 1_000_000);

            /// Maximum number of requests of Consul clients on this node that wait for changes. Each uses a
            /// connection. Above it, they get 503.
            blocking_queries: usize = 20_000, between(1, 1_000_000);

            /// Maximum size of the changes that are kept in memory for a slow reader of a stream. Above it, the
            /// stream reads them from the store.
            stream_backlog: Size = Size::mib(1), between(Size::kib(64), Size::mib(256));

            /// Maximum number of keys that one request examines. A list then continues on the next page.
            scan_keys: usize = 10_000, between(100, 10_000_000);

            /// Maximum time to receive the headers of a request, and again to respond to it. Streams have no
            /// limit.
            request_timeout: Duration = Duration::seconds(30),
                between(Duration::millis(100), Duration::hours(1));
        }

        /// Access to the S3 of `backup_target`. Omitted settings are taken from the standard AWS variables,
        /// such as `AWS_ENDPOINT_URL`, `AWS_REGION`, `AWS_ACCESS_KEY_ID` and `AWS_WEB_IDENTITY_TOKEN_FILE`;
        /// `docs/operate/backup.md` lists them in order of precedence.
        backup_s3: BackupS3 {
            /// URL of the server: https, or http on this machine. Default: `AWS_ENDPOINT_URL`, or Amazon's
            /// server for the region.
            endpoint: Option<String> = None;

            /// Region of the bucket. Default: `AWS_REGION`, or us-east-1.
            region: Option<String> = None;

            /// Id of the key that signs requests.
            access_key_id: Option<String> = None;

            /// File that contains only the secret of that key.
            secret_access_key_file: Option<PathBuf> = None;

            /// URL of the instance metadata service (version 2) that provides temporary credentials; on EC2
            /// `http://169.254.169.254`. Default: `AWS_EC2_METADATA_SERVICE_ENDPOINT`, or no metadata service
            /// is contacted.
            metadata_endpoint: Option<String> = None;
        }

        /// Certificates of yours for TLS with clients. All files are reloaded when they change.
        tls: Tls {
            /// Certificate chain in PEM, beginning with the certificate of the node. Default: a certificate from the
            /// store's own CA, which `kvs ca` prints.
            cert_file: Option<PathBuf> = None;

            /// Private key of that certificate in PEM.
            key_file: Option<PathBuf> = None;

            /// CA certificates in PEM for client certificates. Clients with such a certificate need no token.
            /// Default: client certificates are not requested.
            client_ca_file: Option<PathBuf> = None;

            /// Certificate revocation lists of these authorities in PEM.
            client_crl_file: Option<PathBuf> = None;

            /// Field of a client certificate with the name of the user. It must have exactly one.
            client_name: ClientName = ClientName::CommonName;
        }

        /// ServiceAccounts of a Kubernetes cluster as users. Their names are
        /// `system:serviceaccount:NAMESPACE:NAME`, in the groups `system:serviceaccounts` and
        /// `system:serviceaccounts:NAMESPACE`. The defaults suit a node in a pod.
        kubernetes: Kubernetes {
            /// Audience that their tokens must have. Default: their tokens are not accepted.
            audience: Option<String> = None;

            /// Exact `iss` of their tokens.
            issuer: String = "https://kubernetes.default.svc.cluster.local".to_owned();

            /// URL of the API server, which provides the keys of the tokens: https, or http on this machine.
            api_server: String = "https://kubernetes.default.svc".to_owned();

            /// CA certificates in PEM for the certificate of the API server.
            ca_file: PathBuf =
                PathBuf::from("/var/run/secrets/kubernetes.io/serviceaccount/ca.crt");

            /// File with the token for requests to the API server, read for each request.
            token_file: PathBuf =
                PathBuf::from("/var/run/secrets/kubernetes.io/serviceaccount/token");

            /// Verifies each token with the API server (TokenReview) instead of with its keys, so that tokens
            /// of deleted pods are rejected within a minute. The ServiceAccount of the node needs
            /// `system:auth-delegator`.
            token_review: bool = false;
        }

        /// A certificate authority of yours for connections between nodes, instead of the one derived from
        /// the cluster file. Requires all three files, in PEM.
        peer_tls: PeerTls {
            /// Certificates of the authority, which must have signed the certificates of all nodes.
            ca_file: Option<PathBuf> = None;

            /// Certificate of this node, followed by intermediate certificates. It needs the URI
            /// `kvs:node:ID` as a subject alternative name, with the id of the node, and must allow client
            /// and server authentication.
            cert_file: Option<PathBuf> = None;

            /// Private key of that certificate.
            key_file: Option<PathBuf> = None;
        }
    }
}
