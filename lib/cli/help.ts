/**
 * The help text of each command. The descriptions of options are in `lib/cli/program.ts`.
 *
 * Invariant: no line of a help screen is longer than 80 columns.
 */

import type { Experiment } from '../benchmarking/paper/experiment.ts';
import { exitStatuses } from '../terminal/help-format.ts';

export interface CommandHelp {
  /** The one-line summary in the list of commands. */
  readonly summary: string;
  /** The paragraph above the options. Commander wraps it. */
  readonly description: string;
  /** The text below the options, which begins with a newline and is printed verbatim. */
  readonly details: string;
}

export const programHelp = {
  description:
    "Ringlet is an embedded, replicated key-value store for Node.js, based on Amazon's Dynamo paper. This command runs multi-node clusters on one machine, benchmarks them, tests DynamoDB and Redis code, and manages data directories.",
  details: `
Examples:
  ringlet tour                Watch a cluster survive failures
  ringlet start --page        Start a cluster with a REPL and the web UI
  ringlet try -- npm test     Run your tests with DynamoDB and Redis faults
  ringlet backup --help       Show the options of one command

Every option that takes a duration accepts forms such as 500ms, 90s, 1.5m and
1h30m. The units are us, ms, s, m, h, d and w.

${exitStatuses({ 0: 'success', 1: 'the command failed, or a check found a problem' })}`,
} as const;

export const tourHelp: CommandHelp = {
  summary: 'Watch a cluster survive a network partition and a node crash',
  description:
    'Run a short, narrated demo. Clients add items to shopping carts while the tour partitions the network, heals it, kills a node and restarts it. The tour then prints the throughput and latency of each phase, and verifies that no acknowledged write was lost.',
  details: `
Examples:
  ringlet tour
  ringlet tour --nodes 7 --clients 100 --seconds 60

${exitStatuses({
  0: 'no acknowledged write was lost',
  1: 'an acknowledged write was lost, or no write succeeded',
})}`,
};

export const startHelp: CommandHelp = {
  summary: 'Start a local cluster with a REPL',
  description:
    'Start a multi-node cluster in this process and open a REPL, in which you can read and write keys, kill nodes, partition the network, and add or remove nodes. Type "help" in the REPL to list its commands.',
  details: `
If stdin is a pipe or a file, it is run as a script with one command per line.
With --json, the results of all its commands are printed together at the end.
A script continues after a failure, except that of an unknown command, of "use",
"location", "quorum" or "plan", or of a command within a plan.

Commands read and write one map or one bucket. A map is linearizable. A bucket
is eventually consistent, and accepts writes on both sides of a network
partition. Choose one with --map or --bucket. The default is the map "entries",
unless the data directory has only a bucket of that name.

With --data you can also connect to the cluster of a running application, if
the application opened that directory with the option shared: true.

With --port or --redis-port, applications can use the cluster through the
DynamoDB API and the Redis protocol while you inject faults. Either option
starts both servers, and the other server gets a free port.

With --background there is no REPL. The command prints the process ID and the
addresses when the cluster and its servers are ready, and later output goes to
ringlet.log in the data directory. Use "ringlet ctl" to control the cluster, and
"ringlet stop" to shut it down. With --json, the output has the fields pid, url,
redisUrl, pageUrl, dataDir and logFile. The background process exits if its data
directory is deleted or moved.

Examples:
  ringlet start --page
  ringlet start --port --redis-port
  ringlet start --nodes 6 --zones 3 --zone-latency 40ms
  ringlet start --data ./data --map users
  ringlet start --data ./data --background --redis-port
  printf 'set tea green\\nkill b\\nget tea\\n' | ringlet start

${exitStatuses({
  0: 'the session ended, or every command of the script succeeded',
  1: 'a command of the script failed, or the cluster failed',
})}`,
};

export const ctlHelp: CommandHelp = {
  summary: 'Run REPL commands on a running cluster',
  description:
    'Run a REPL command on a cluster that another process runs, such as "ringlet start --background" or an application with the option shared: true. Faults and ring changes stay in effect after the command exits. The command "help" lists all commands.',
  details: `
Without a command, stdin is run as a script with one command per line, or as a
REPL if it is a terminal. Commands that affect later ones, such as "plan", "use"
and "quorum", must be in the same script as those.

Without --map or --bucket, commands use the map "entries". They fail if they
probably mean the bucket of that name.

Keys and values are used exactly as the shell passes them. If one starts with a
dash, put -- before the command.

With --json, the array "commands" has the "result" or "error" of each command.

This command must be of the same Ringlet release as the cluster. If root started
the cluster, only root can control or stop it.

Examples:
  ringlet ctl --data ./data status
  ringlet ctl --data ./data page
  ringlet ctl --data ./data partition 'a,b|c,d,e'
  ringlet ctl --data ./data --map users set ann 'Ann Lee'
  printf 'join f\\nwait\\n' | ringlet ctl --data ./data

${exitStatuses({
  0: 'every command succeeded',
  1: 'a command failed, or the cluster stopped',
  2: 'invalid arguments, or no cluster is running in the directory',
})}`,
};

export const stopHelp: CommandHelp = {
  summary: 'Stop a cluster that runs in the background',
  description:
    'Shut down a cluster that "ringlet start --background" has started, and wait until it has closed its files and ports. The data stays in the directory. This command never stops an application or a foreground command. If an application shares the directory, it takes over the nodes.',
  details: `
Examples:
  ringlet stop --data ./data

${exitStatuses({
  0: 'the cluster has stopped',
  1: 'the cluster did not respond',
  2: 'invalid arguments, or the directory has no background cluster',
})}`,
};

export const pageHelp: CommandHelp = {
  summary: 'Serve the web UI with a simulated cluster',
  description:
    'Serve the web UI on localhost. It runs a simulated cluster in your browser, where you can inject faults. It also shows the story of a failed simulation when you open the link that "ringlet sim" printed for it. To see a real cluster in the web UI, use "ringlet start --page" instead.',
  details: `
Examples:
  ringlet page
  ringlet page --out ./site

${exitStatuses({
  0: 'the server was stopped with Ctrl-C or SIGTERM, or --out wrote the files',
  1: 'the command failed',
  2: 'invalid arguments, a port that is in use, or an unusable --out directory',
  130: null,
})}`,
};

export const serveHelp: CommandHelp = {
  summary: 'Run a local DynamoDB and Redis server with fault injection',
  description:
    'Run a local server that speaks the DynamoDB API and the Redis protocol, backed by a cluster that has three nodes (a, b and c) by default. It can inject the faults that applications see in production. The first line of output has both addresses. The server accepts any AWS credentials and any region.',
  details: `
A <fraction> is a number from 0 to 1. No fault is injected by default.

Sample fault settings:
  --stale-reads 0.5      50% of eventually consistent reads may be stale
  --throttled 0.1        10% of requests are throttled, and the SDK retries them
  --burst-seconds 0      tables throttle as soon as they exceed their throughput
  --lost-answers 0.1     10% of writes are applied but return an error; the SDK
                         retries them, so a counter is incremented twice
  --partial-batches 0.2  20% of the items in batches are returned as unprocessed
  --small-pages 0.5      50% of Query and Scan pages end after the first item
  --conflicts 0.1        10% of transactions fail with a conflict, and so do 10%
                         of single writes to tables that transactions write to
  --partial-transactions 1
                         while a transaction commits, GetItem and Query can see
                         some of its writes but not yet the others
  --retries-succeed      retries succeed, even with a setting like --throttled 1
  --index-lag-ms 500     global secondary indexes lag by half a second
  --table-lag-ms 2000    a new table becomes usable after two seconds
  --expiry-lag-ms 1e8    expired items remain for more than a day
  --latency-ms 20        links between nodes are slow, so requests take longer
  --killed c             one node is down, and requests still succeed
  --killed b,c           2 of 3 nodes are down: writes and consistent reads fail
  --cut-off c            node c is running but cannot reach the other nodes

Tests can change the faults, or empty all tables, while the server runs:
  curl -X PUT --json '{"staleReads":0.5}' http://127.0.0.1:8000/ringlet/faults
  curl -X DELETE http://127.0.0.1:8000/ringlet/items

The server has no passwords or encryption. On Linux, it accepts only you and
root. On other systems, and with --host 127.0.0.1, every user of the machine can
read, change and delete all data. With --host 0.0.0.0, so can other machines.

Examples:
  ringlet serve --data ./tables
  ringlet serve --nodes 6 --zones 3 --zone-latency 40ms
  ringlet serve --memory --stale-reads 0.5 --throttled 0.1

${exitStatuses({
  0: 'the server was stopped with Ctrl-C or SIGTERM',
  1: 'the server failed',
  2: 'invalid arguments, or a port that is in use',
  130: null,
})}`,
};

export const tryHelp: CommandHelp = {
  summary: 'Run your tests with injected DynamoDB and Redis faults',
  description:
    'Run your test command against a local DynamoDB and Redis server, first without faults and then with the faults that occur in production. The command diagnoses each line of your code that mishandles a fault or can lose an update, and writes a bug report for it.',
  details: `
Requests from Node.js and boto3 are redirected to the server automatically.
Other clients must use port 8000, or read the address from the environment
variable AWS_ENDPOINT_URL_DYNAMODB or REDIS_URL.

Faults that are injected by default, if they apply to your requests:
  partial-batches  a batch first returns most of its items as unprocessed
  conflicts        a transaction fails with a conflict on the first attempt
  lost-answers     a write is applied but returns an error, so it is retried
  small-pages      a Query or Scan page ends after its first item
  late-indexes     a global secondary index does not show a recent write yet
  stale-reads      a read without ConsistentRead does not see a recent write

Checks that need no fault, and run by default:
  lost-updates       a write destroys a change that was made after the read
  table-definitions  a table has a definition that AWS rejects

Faults that are injected only if you select them with --only:
  slow-tables      a new table cannot be used for half a second
  late-expiry      items remain for two days after their TTL has expired
  throttling       20% of requests are throttled once
  dead-node        one of the three nodes is down
  slow-links       each request takes about 50 ms longer
  mixed            a random combination of faults

Naming stale-reads or late-indexes with --only also makes that fault affect more
reads than it does by default.
See node_modules/ringlet/docs/testing.md for details.

With --json, "place" is a call site, "metCount" is the number of injected
faults, and "story" is the path of a bug report.

Examples:
  ringlet try -- npm test
  ringlet try -- npx vitest run src/cart.test.ts
  ringlet try --only lost-answers,conflicts -- pytest
  ringlet try --baseline ringlet-baseline.json --budget 10m -- npm test

${exitStatuses({
  0: 'passed: there is no new finding with the severity of --fail-on',
  1: 'there is such a finding, or the test command failed with faults and\nthe cause was not found',
  2: 'the tests could not be run: the arguments are invalid, the test command\nfails without faults, or no request reached the server',
  3: 'nothing meaningful was tested: most tests fail without faults,\nno fault or check applied to a request, or the time budget ended\nbefore the first run with faults did or before a failure was explained',
})}`,
};

export const moveHelp: CommandHelp = {
  summary: 'Migrate DynamoDB tables or Ringlet maps, and verify the result',
  description:
    'Migrate tables from one DynamoDB-compatible server to another, or, with --maps, migrate Ringlet maps between data directories and DynamoDB tables. The command copies the items, applies the changes that are made during the copy, and then compares source and target. It does not delete the source.',
  details: `
Migrating tables:
  1. Enable DynamoDB Streams on each source table, so that your applications can
     keep writing during the copy. A table without a stream must not be written
     to while it is migrated.
  2. Run the command, and stop your applications when it asks you to.
  3. When source and target are equal, restart them with the new endpoint.

The target gets each table's stream setting, tags, TTL, table class, on-demand
limits, point-in-time recovery and deletion protection. Its stream starts after
the copy, so consumers do not receive the copied items as new ones.

If the command is interrupted or killed, run it again to resume. If the source's
streams lag, as those of ScyllaDB do, increase --quiet.

Requests are signed with AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and
AWS_SESSION_TOKEN. AWS_REGION is used if the host name contains no region.

Migrating maps (--maps):
  --from and --to each name a data directory or a DynamoDB table. Give a table
  as the server's URL followed by its name, as in http://127.0.0.1:8000/shop.
  That one table holds all the maps, and the application opens it with
  openTable() from ringlet/dynamodb. Before you migrate to or from a table,
  install @aws-sdk/client-dynamodb and @aws-sdk/client-dynamodb-streams.

  - All maps and job queues are migrated unless you name some. Buckets are not.
  - The target is created if it does not exist.
  - The application can keep running until the command asks you to stop it. For
    a data directory, the application must have opened it with shared: true.
  - If a map already has items in the target, the command fails. With --replace,
    it overwrites them, and deletes items that are not in the source.
  - If you name no maps, --replace also empties maps that exist only in the
    target. It never changes the target's buckets.

  For size limits, indexes and running jobs, see
  node_modules/ringlet/docs/migrate-to-dynamodb.md.

Examples:
  ringlet move users --to https://dynamodb.eu-central-1.amazonaws.com
  ringlet move --all --data ./tables --to http://scylla.example:8000
  ringlet move --maps --from ./data --to http://127.0.0.1:8000/shop
  ringlet move --maps --from http://127.0.0.1:8000/shop --to ./data --replace

${exitStatuses({
  0: 'source and target are equal',
  1: 'the migration failed, or some items differ',
})}`,
};

export const backupHelp: CommandHelp = {
  summary: 'Back up a data directory, once or continuously',
  description:
    'Copy a data directory, even while an application has it open. A backup is itself a data directory: an application can open it, and "ringlet inspect" can check it. To restore a backup, run "ringlet restore".',
  details: `
The backup is a consistent snapshot. Under heavy write load, the command may
pause the application's nodes for up to 500 ms at a time, for which it needs
write access to marks/ in the data directory. If it cannot get a consistent
snapshot, it fails and writes no backup.

A source that was written by an earlier release, or that is locked and corrupt,
is read from a temporary copy, which needs disk space. The new backup always has
the format of this release.

Every backup is verified. If the source is corrupt, it is repaired and copied
again. If records remain lost, the command exits with 1, and --keep deletes no
intact backup.

The target is a local path, not a URL or remote:path. To keep a backup in S3 or
on another machine, upload the finished backup with another tool.

Continuous backup (--follow):
  <target>/latest is a consistent snapshot of the whole cluster, normally a few
  seconds old. It stays consistent if any process is killed. The application
  needs no configuration, and it can stop and restart while the backup runs.

  - With --keep, a restore point is saved at each --every interval in which the
    data has changed. Only restore points detect a failing target disk.
  - Ctrl-C or SIGTERM copies the last changes, and exits with 0 if that works.
  - The target needs space for two copies of the data, plus the restore points.
  - <target>/latest is a link, so cp -r and tar do not copy its data. To copy
    it, run "ringlet backup <target>/latest NEW_DIR".
  - Do not open <target>/latest in an application, because that ends the backup.
  - After a restore, start --follow again. It continues in the same target.
  - Each node retains up to 256 MiB of its log for at most a day. A backup that
    falls further behind copies that node again in full.
  - With --json, each event is one object. "moment" is the snapshot's time.
  - On Windows, a killed command can leave latest at .copies\\old-link until the
    command is started again.

Examples:
  Make one backup:
    ringlet backup ./data ./backup
  Make a nightly backup with cron, and keep the last seven:
    0 3 * * * cd /srv/shop && npx ringlet backup ./data ./backups --keep 7
  Back up continuously, with hourly restore points for one day:
    ringlet backup ./data /disk2/shop --follow --keep 24 --every 1h

${exitStatuses({ 0: 'the backup is complete', 1: 'the backup failed, or is missing a node' })}`,
};

export const restoreHelp: CommandHelp = {
  summary: 'Restore a data directory from a backup',
  description:
    'Restore a backup into a data directory. Stop the application first. If the source holds several backups, the newest intact one is restored. If they belong to several clusters, pass the path of one backup.',
  details: `
The backup is copied and verified before anything is replaced, so the disk needs
space for it next to the existing data. That data is then moved to
<dir>/before-restore-TIME, and other files stay where they are. If the command
is interrupted, run it again.

--at takes an ISO 8601 time with Z or a UTC offset, the name of a timestamped
backup, or a duration followed by "ago".

Examples:
  Restore the newest intact backup:
    ringlet restore ./backups ./data
  List the backups:
    ringlet restore ./backups --list
  Return to the last backup before a mistake:
    ringlet restore ./backups ./data --at "2026-03-01 14:30+01:00"
    ringlet restore ./backups ./data --at "90m ago"

${exitStatuses({ 0: 'a backup was restored', 1: 'no backup is intact, or the restore failed' })}`,
};

export const exportHelp: CommandHelp = {
  summary: 'Export a data directory as JSON Lines or for DynamoDB',
  description:
    'Export the maps and buckets of a data directory as JSON Lines, with one line per key. "ringlet import" reads this format.',
  details: `
The output looks like this:
  {"bucket":"carts","key":"cart:42","json":{"items":["book"]}}
  {"map":"users","key":"ann","json":{"name":"Ann"}}

Values of the JSON codec are exported as "json", and "types" lists their dates
and Buffers. Other text, including JSON that JSON.stringify would format
differently, is exported as "text", and binary data as "base64". The first line
of a map also has its "indexes".
Concurrent versions of a key are exported as an array named "siblings".

An existing file is never overwritten. A killed export leaves only a file whose
name ends in .partial, which you can delete.

Examples:
  ringlet export ./data all.jsonl
  ringlet export ./data --map users | gzip > users.jsonl.gz

To copy a data directory into a new one with another replication factor:
  ringlet export ./data --full | ringlet import ./new --replication 5,3,3
An export does not include the nodes or their zones, so also pass --nodes and
--zones to the import.

To create the table "users" in AWS from a table of "ringlet serve":
  ringlet export ./tables --dynamodb out
  aws s3 cp --recursive out s3://BUCKET
  aws dynamodb import-table --input-format DYNAMODB_JSON \\
    --input-compression-type GZIP \\
    --s3-bucket-source S3Bucket=BUCKET,S3KeyPrefix=AWSDynamoDB/users/data/ \\
    --table-creation-parameters file://out/AWSDynamoDB/users/table.json

${exitStatuses({ 0: 'the export is complete', 1: 'the export failed, or may be missing writes' })}`,
};

export const importHelp: CommandHelp = {
  summary: 'Import JSON Lines or a DynamoDB export into a data directory',
  description:
    'Import the JSON Lines that "ringlet export" writes, or a table that was exported from DynamoDB. A file whose name ends in .gz is decompressed.',
  details: `
Each line replaces the stored value of its key, and other keys are not changed.
An import is idempotent, so you can run it again after an interruption. Keys
that already have the imported value are not rewritten. Indexes are created
after the last line. A truncated file of "ringlet export --full" is an error.

The input is UTF-8, and is streamed. A line can have up to 256 MiB. A key can
have up to 1024 bytes, unless it comes from a full export.

A DynamoDB export must have the format DYNAMODB_JSON. It becomes a table that
"ringlet serve --data <dir>" serves. The options --nodes, --threads,
--replication, --partitions, --zones, --max-value-size and --seed cannot be used
with it.

An incremental export updates an existing table. AWS puts its data files in
AWSDynamoDB/data, so download that directory too. From a directory with several
exports, the command imports the latest full one and the incremental ones after
it, and fails if there is a gap between them.

Examples:
  ringlet import ./data all.jsonl
  ringlet import ./tables AWSDynamoDB/01234567890123-a1b2c3d4 --keys id
  ringlet import ./tables data.json.gz --table orders --keys customer,day

${exitStatuses({
  0: 'every line and index was imported',
  1: 'the import failed, or --skip-bad skipped some lines',
})}`,
};

export const inspectHelp: CommandHelp = {
  summary: 'Show the contents of a data directory and check for corruption',
  description:
    "Check the files of every node in a data directory for corruption and data loss, and print their sizes and key counts. The command is read-only. It checks a temporary copy of each node's files, so the system's temporary directory needs space for the largest node. If records are damaged, it needs space for all nodes, and lists the keys that are lost.",
  details: `
Columns of the report:
  last commit  the number of the newest commit in the node's database
  expected     the commit that the database is known to have reached; if "last
               commit" is lower, the file was rolled back to an older version
  incarnation  a random ID of the node's store; if it differs from an earlier
               report, the node was wiped, restored or may have lost writes
  corrupt      the number of records that are corrupt

The state "not closed" means that the process ended without closing the cluster,
for example in a crash. The node recovers when the directory is next opened.
In a continuous backup, "not closed" is normal.

With --json, the verdict "sound" means intact, "setAside" lists quarantined
files, "journal" is the write-ahead log, and "trouble" says why one of the
directories in "folders" is unusable.

Examples:
  ringlet inspect ./data
  ringlet inspect ./backup --json

${exitStatuses({
  0: 'the data directory is intact',
  1: 'data is corrupt or missing',
  2: 'the path is not a data directory, or it cannot be read',
})}`,
};

export const recoverHelp: CommandHelp = {
  summary: 'Rebuild a cluster that has lost records, files or a disk',
  description:
    'Report which nodes are damaged, and which keys or key ranges have no intact replica. After you confirm, give up those writes and rebuild the nodes from the remaining replicas. Stop the application before you run this command.',
  details: `
A cluster can be spread over several disks, with a data directory on each. In
that case, pass the directory on any disk that still works.

Nothing is changed until you confirm, and every intact item is kept. A lost key
gets its newest surviving value, or is deleted if there is none. If the command
is interrupted, run it again.

With --json, "lostRecords" is the complete list of lost keys and ranges. Finding
them needs space for all nodes in the temporary directory (TMPDIR, or TEMP on
Windows).

A missing directory is recreated at its old path, so mount the replacement disk
first, or choose another path with --folder. The command fails if nothing is
mounted where the old disk was. If the old disk is reconnected later, the
cluster does not use it.

Examples:
  ringlet recover ./data
  ringlet recover /disk1/shop --folder b=/disk3/shop

${exitStatuses({
  0: 'the cluster was recovered, or nothing was lost',
  1: 'you did not confirm, or some replicas could not be rebuilt',
})}`,
};

export const simHelp: CommandHelp = {
  summary: 'Test your code under simulated random faults',
  description:
    'Run your workload module against a simulated cluster with random faults, with one seed after another. The command shrinks the first failure, and tells its story. If the module has a start function, it runs as several instances, which are killed and paused too. A seed gives the same run on every machine. See node_modules/ringlet/docs/simulator.md.',
  details: `
Examples:
  ringlet sim app.mts
  ringlet sim app.mts --seeds 200 --out failure.timeline
  ringlet sim app.mts --at "0s chaos kill,partition"

${exitStatuses({ 0: 'no seed failed', 1: 'the module failed, or a guarantee was violated' })}`,
};

export const paperHelp: CommandHelp = {
  summary: 'Reproduce an experiment from the Dynamo paper',
  description:
    'Reproduce an experiment from "Dynamo: Amazon\'s Highly Available Key-value Store" (2007), and compare the result with the paper\'s. Each experiment prints a table and writes a CSV file and an SVG chart. The section numbers (§) refer to the paper.',
  details: `
Examples:
  ringlet paper fig8
  ringlet paper fig8 --help

${exitStatuses({ 0: 'the result is as expected', 1: 'the result is not as expected' })}`,
};

export function experimentHelp({ name, description, help, expected }: Experiment): CommandHelp {
  return {
    summary: description,
    description,
    details: `${help}

Examples:
  ringlet paper ${name}
  ringlet paper ${name} --seed 2 --out ./results

${exitStatuses({ 0: `the result is "${expected}"`, 1: `the result is not "${expected}"` })}`,
  };
}
