/**
 * The table of stable error codes, from which the error reference is generated.
 *
 * The advice in this table is general and appears only in the reference. The advice in an error
 * message comes from the code that throws the error.
 */

/**
 * Whether errors with a code are definite. With `'reads'`, failed reads are definite, and failed
 * writes are not unless the error says so.
 */
type Certainty = boolean | 'reads';

interface CodeEntry {
  readonly definite: Certainty;
  /** General advice for all errors with this code. */
  readonly advice: string;
  /** General advice for those errors with this code that are definite. */
  readonly adviceIfDefinite?: string;
}

/**
 * All error codes, each with general advice and with whether its errors are definite. The codes are
 * stable across releases, but the advice may be reworded.
 */
export const errorCodes = {
  // Keys and values

  /** A key does not match the map's `keyType`. Without that option, it must be a string, a `Uint8Array`, or a pair of these. */
  RINGLET_KEY_TYPE: {
    definite: true,
    advice:
      "Pass a key of the map's type. For numeric IDs, open the map with `keyType: 'number'`. A bucket needs `String(id)`.",
  },
  /** A key is empty, often because a variable was not set. */
  RINGLET_KEY_EMPTY: { definite: true, advice: 'Pass a key of at least one byte.' },
  /**
   * A key is longer than `limits.keyBytesMax` bytes of UTF-8. Non-ASCII characters take two bytes
   * or more.
   */
  RINGLET_KEY_TOO_LARGE: {
    definite: true,
    advice: 'Use a shorter key or a hash of the key, or raise the limit.',
  },
  /**
   * A key contains an unpaired surrogate, such as half of an emoji. It is rejected because
   * different keys would be encoded as the same bytes.
   */
  RINGLET_KEY_ENCODING: {
    definite: true,
    advice: 'Pass a well-formed string, or a `Uint8Array` for a binary key.',
  },
  /**
   * The codec cannot encode part of a value without losing information, or a callback returned
   * something that is not a value.
   */
  RINGLET_VALUE_TYPE: {
    definite: true,
    advice: 'Change the part that the message reports, or use a codec that supports its type.',
  },
  /**
   * The encoded value is larger than `limits.valueBytesMax`, or the values of a transaction exceed
   * their [total limit](configuration.md#fixed-limits).
   */
  RINGLET_VALUE_TOO_LARGE: {
    definite: true,
    advice: 'Split the value across several keys, or raise the limit.',
  },
  /** The value is circular, or is nested more deeply than `json({ depthMax })` allows. */
  RINGLET_VALUE_DEPTH: { definite: true, advice: 'Flatten the value, or raise `depthMax`.' },
  /**
   * The value's buffer is shared, resizable or detached, so its bytes could change during the
   * write.
   */
  RINGLET_VALUE_BUFFER: { definite: true, advice: 'Pass a copy, such as `value.slice()`.' },
  /** The codec cannot decode the stored value. */
  RINGLET_VALUE_UNREADABLE: {
    definite: true,
    advice:
      'Open the map or bucket with the codec that wrote the value. The `bytes` codec returns the raw bytes.',
  },
  /** The `cursor` of `page()` or `updateMany()` is truncated or modified, or belongs to another listing. */
  RINGLET_CURSOR_INVALID: {
    definite: true,
    advice: 'Pass the cursor unchanged and with the same query, or omit it to get the first page.',
  },
  /**
   * A callback of `updateMany()` or `setMany()`, or the async iterable of `setMany()`, threw an error,
   * which is in `cause`. The message says how far the call got.
   */
  RINGLET_CALLBACK_FAILED: {
    definite: false,
    advice: 'Fix the cause, and [continue where the call stopped](maps.md#update-many-items).',
  },

  // Contexts, sessions and siblings

  /** The `context` did not come from a read, or was modified. */
  RINGLET_CONTEXT_INVALID: {
    definite: true,
    advice: 'Pass the context exactly as `get()` returned it.',
  },
  /** The `context` belongs to another key, bucket or cluster. */
  RINGLET_CONTEXT_MISMATCH: {
    definite: true,
    advice: 'Read this key and use the context of that read.',
  },
  /**
   * The `context` refers to a write that the node no longer has, for example because its files were
   * restored from a backup.
   * Writes also fail with this code if about 255 node incarnations have written a key while one node
   * was down, until that node is back or removed.
   */
  RINGLET_CONTEXT_UNKNOWN_DOT: {
    definite: true,
    advice: 'Read the key again and use the new context.',
  },
  /** The `context` is longer than `limits.contextBytesMax`. */
  RINGLET_CONTEXT_TOO_LARGE: {
    definite: true,
    advice: 'Read the key again and use the new context.',
  },
  /**
   * A compare-and-set failed: the key changed after the read that `ifVersion` or `ifContext` came
   * from. A transaction fails with this code if all 100 of its attempts have conflicted.
   */
  RINGLET_CONTEXT_STALE: {
    definite: true,
    advice: 'Read the key again, and retry with the new version or context.',
  },
  /**
   * A write would give an item the same value in a [unique index](indexes.md#unique-indexes) as another
   * item, so it changed nothing. `error.index` is the name of the index, and `error.conflictingKey` is the key
   * of the other item. A query fails with this code if its index was declared on items that have duplicates.
   */
  RINGLET_UNIQUE_VIOLATION: {
    definite: true,
    advice: 'Use another value, or first change or delete the item that has it.',
  },
  /** A session token is corrupt or belongs to another cluster. */
  RINGLET_SESSION_INVALID: {
    definite: true,
    advice: 'Pass an unmodified token of this cluster, or start a new session.',
  },
  /** The session already tracks `limits.sessionKeyCountMax` keys. */
  RINGLET_SESSION_FULL: {
    definite: true,
    advice:
      'Clear the session or start a new one. Use one session per user, not one for the whole application.',
  },
  /** No reachable replica has a version as new as one that the session has already seen. */
  RINGLET_SESSION_BEHIND: {
    definite: true,
    advice: 'Retry when the nodes are back, or read without the session.',
  },
  /**
   * The key has [siblings](buckets.md) and the bucket has no resolver, or a session tried to write
   * a key whose siblings it has not read.
   */
  RINGLET_CONFLICT: {
    definite: true,
    advice:
      'Read `siblings` and merge them, overwrite them with `set()`, or open the bucket with `resolve` or `lastWriterWins`.',
  },
  /**
   * The key has at least `limits.siblingCountMax` siblings, or they would exceed 512 MiB in total.
   * The usual cause is calling `put()` without a `context`.
   */
  RINGLET_TOO_MANY_SIBLINGS: {
    definite: true,
    advice:
      'Overwrite the siblings with `set()`. Then write with `set()` or `update()`, or open the bucket with `lastWriterWins`.',
  },

  // Options

  /** An option or argument has an invalid value. */
  RINGLET_OPTION_INVALID: {
    definite: true,
    advice: 'Pass a value of the kind that the message describes.',
  },
  /**
   * An option name is not recognized. Ringlet rejects unknown options so that typos do not go
   * unnoticed.
   */
  RINGLET_OPTION_UNKNOWN: {
    definite: true,
    advice: 'Correct the name. The message suggests the closest match or lists the valid names.',
  },
  /**
   * The call would probably give a wrong result or lose data, so it has changed nothing. See
   * [Suspicious calls](configuration.md#suspicious-calls).
   */
  RINGLET_SUSPICIOUS_CALL: {
    definite: true,
    advice: 'Correct the call. If it is intended, use the explicit form that the message shows.',
  },
  /**
   * N, R or W is not a valid number of replicas, or the cluster's N differs from the N that its maps
   * were written with. See [Copy a data directory](export.md#copy-a-data-directory).
   */
  RINGLET_OPTION_N: {
    definite: true,
    advice:
      'Pass an integer from 1 to 16. To change the N of existing maps, export them and import them into a new data directory.',
  },
  /**
   * A timeout is not positive, or is longer than one hour. Every request must have a finite
   * timeout.
   */
  RINGLET_OPTION_DEADLINE: {
    definite: true,
    advice: 'Pass a number of milliseconds greater than 0 and at most 3,600,000.',
  },
  /** A quorum requires more responses than there are replicas or nodes. */
  RINGLET_QUORUM_IMPOSSIBLE: {
    definite: true,
    advice: 'Choose `r` and `w` from 1 to `n`, `pr` up to `r`, and `pw` and `dw` up to `w`.',
  },
  /**
   * `partitions` is not an [allowed value](configuration.md), or differs from the value that the
   * data directory was created with.
   */
  RINGLET_RING_SIZE: {
    definite: true,
    advice: 'Pass a power of two, or omit `partitions` when you open an existing data directory.',
  },

  // Nodes and links

  /** A node ID is invalid or is used twice. */
  RINGLET_NODE_ID: {
    definite: true,
    advice: 'Give each node a unique ID of at most 63 lowercase letters, digits and hyphens.',
  },
  /** The cluster has no node with this ID. */
  RINGLET_NODE_UNKNOWN: { definite: true, advice: 'Use one of the IDs in `cluster.nodeIds`.' },
  /** The membership change is not possible, or can no longer be canceled. */
  RINGLET_RING_CHANGE: {
    definite: true,
    advice:
      'Check `problems` in the result of `plan.preview()`, and the current membership in `cluster.ring()`.',
  },
  /** A link setting or message rule for fault injection is invalid. Nothing was applied. */
  RINGLET_FAULT_SPEC: {
    definite: true,
    advice: 'Correct the setting or rule that the message reports.',
  },

  // The data directory

  /** A data directory or backup target cannot be created, read or written. */
  RINGLET_DATADIR: {
    definite: true,
    advice:
      'Fix the cause that the message reports, such as permissions or an unmounted disk, or use another directory.',
  },
  /**
   * The path could be mistaken for something other than a directory, such as a SQLite URI, or the
   * environment variable `SQLITE_USE_URI` is set.
   */
  RINGLET_DATADIR_NAME: {
    definite: true,
    advice: 'Pass a plain directory path, and unset `SQLITE_USE_URI`.',
  },
  /**
   * A file in the data directory is a symbolic link or has several hard links, so two clusters
   * could end up sharing it. The directory itself may be a link.
   */
  RINGLET_DATADIR_LINK: { definite: true, advice: 'Replace the link with a real file.' },
  /**
   * The data directory is already open, in another process or in this one. `ringlet export` and
   * `ringlet inspect` still work on it.
   */
  RINGLET_DATADIR_LOCKED: {
    definite: true,
    advice:
      'Close the other cluster, wait for it with `lockTimeoutMs`, or open the directory with `shared: true` in every process.',
  },
  /**
   * The host process of a shared data directory runs a different release of Ringlet, or a new thread
   * has loaded a different release because the package was upgraded while its process was running.
   */
  RINGLET_OTHER_RELEASE: {
    definite: true,
    advice: 'Use the same release in all processes that share the directory.',
  },
  /** `cluster.client()` is only available in the host process of a shared data directory. */
  RINGLET_ELSEWHERE: {
    definite: true,
    advice: 'Call it in the host process, normally the one that opened the directory first.',
  },
  /**
   * The directory, or a file in it, belongs to another cluster or was created with different
   * `nodes` or a different `seed`.
   */
  RINGLET_DATADIR_FOREIGN: {
    definite: true,
    advice:
      'Check the path. Omit `nodes` and `seed` to use the values that are stored in the directory.',
  },
  /** A newer release of Ringlet wrote the data. Nothing was changed. */
  RINGLET_FORMAT_NEWER: {
    definite: true,
    advice: 'Upgrade Ringlet to the release that wrote the data, or a later one.',
  },

  // DynamoDB tables

  /**
   * The [DynamoDB table](migrate-to-dynamodb.md) does not exist, belongs to another application, or
   * rejects this client's credentials or clock.
   */
  RINGLET_TABLE: {
    definite: true,
    advice: 'Check the table name, region, IAM permissions and system clock.',
  },
  /**
   * The table's server does not support transactions or streams, or a required AWS SDK package is
   * not installed.
   */
  RINGLET_UNSUPPORTED: {
    definite: true,
    advice: 'Install the package, enable the stream, or use a server that supports the feature.',
  },

  // Installation

  /** The installed version of SQLite has a bug that loses commits. */
  RINGLET_SQLITE_VERSION: {
    definite: true,
    advice:
      'Remove any override of `better-sqlite3` from your package.json, so that Ringlet gets the version that it depends on.',
  },
  /** The running Node.js is older than 22.20. */
  RINGLET_NODE_VERSION: { definite: true, advice: 'Upgrade to Node.js 22.20 or later.' },
  /** A bundler inlined Ringlet, so it cannot find the code of its worker threads. */
  RINGLET_BUNDLED: {
    definite: true,
    advice:
      "Mark `ringlet` as external (`serverExternalPackages: ['ringlet']` in Next.js), and install it where the application runs.",
  },
  /** A deployment tool copied only some of the package's files. */
  RINGLET_FILES_MISSING: {
    definite: true,
    advice:
      'Copy all of `node_modules/ringlet` (`outputFileTracingIncludes` in Next.js), or install the package where the application runs.',
  },

  // Files and disks

  /**
   * A node's files are missing commits that
   * [no other node is certain to have](troubleshooting.md#the-cluster-does-not-open-after-files-were-lost).
   */
  RINGLET_STORE_ROLLED_BACK: {
    definite: true,
    advice:
      "Restore the node's files, including its logs, or accept the loss with `ringlet recover`.",
  },
  /**
   * `cluster.json` is corrupt or missing, or a node's file is corrupt and [no other node is certain
   * to have its data](troubleshooting.md#the-cluster-does-not-open-after-files-were-lost).
   * Nothing was changed.
   */
  RINGLET_STORE_CORRUPT: {
    definite: true,
    advice: 'Restore the file from a backup, or run `ringlet recover`.',
  },
  /**
   * An I/O error occurred on a node's file, and the node is restarted. If the file could not even
   * be opened, the error is definite.
   */
  RINGLET_STORE_FAILED: {
    definite: false,
    advice:
      'Fix the disk or permission problem. If `definite` is false, read the key before you retry the write.',
    adviceIfDefinite: 'Fix the disk or permission problem, then open the cluster again.',
  },
  /**
   * An imported line is not in the export format, or its key or value exceeds a limit of this
   * cluster. The lines before it were imported. An import also fails with this code if a full export
   * is truncated, or if an index cannot be restored.
   */
  RINGLET_LINE_INVALID: {
    definite: true,
    advice:
      'Correct the line and repeat the import. Values that were already imported are skipped.',
  },
  /**
   * The latest write of a key, or of a key in a scanned range, may have been
   * [lost](troubleshooting.md#records-are-lost) to corruption. If that is a
   * [transaction record](troubleshooting.md#transaction-records-are-lost) after a crash, all map calls fail.
   */
  RINGLET_RECORD_CORRUPT: {
    definite: 'reads',
    advice:
      'Make sure that all nodes are up, run `cluster.repair()`, and retry. If the read still fails, restore a backup or run `ringlet recover`. Writing or deleting the key discards any value that could be recovered. In a bucket, a read with a smaller `r` may still succeed.',
  },
  /** The disk of a node or of a new directory is full. [Most reads](troubleshooting.md#the-disk-is-full) still work. */
  RINGLET_DISK_FULL: {
    definite: true,
    advice: 'Free disk space. Nodes resume writing automatically.',
  },

  // Requests

  /**
   * Fewer nodes are up than the request's [quorum](buckets.md#choose-a-quorum) requires, or the ring is
   * changing.
   */
  RINGLET_UNAVAILABLE: {
    definite: true,
    advice:
      'Retry when the nodes are back. `cluster.events.recent` shows why they are down. A bucket can also use a smaller quorum.',
  },
  /**
   * Some replicas completed the request, but too many others rejected it or stopped. A partial
   * write can later spread to the other replicas.
   */
  RINGLET_QUORUM_UNMET: {
    definite: 'reads',
    advice:
      'Retry when the nodes are back. If `definite` is false, read the key before you retry the write.',
    adviceIfDefinite: 'Retry when the nodes are back.',
  },
  /**
   * The request did not complete in time, because nodes are slow, paused or partitioned, or the
   * calling thread or the host's thread was blocked.
   */
  RINGLET_TIMEOUT: {
    definite: 'reads',
    advice:
      'If `definite` is false, read the key before you retry the write. If timeouts are frequent, check `cluster.stats()` or raise `timeoutMs`.',
    adviceIfDefinite: 'Retry the request, or raise `timeoutMs`.',
  },
  /**
   * The consumer of `map.watch()` fell more than `limits.watchBytesMax` behind, or the host process
   * of a shared data directory exited.
   */
  RINGLET_WATCH_BEHIND: {
    definite: true,
    advice:
      'Start a new watch with `initial: true`. Add `latestOnly: true` to buffer only the latest change of each item.',
  },
  /**
   * A snapshot, a listing or an export can no longer read its state. Its `timeoutMs` has passed, the values that writes have replaced
   * in the map exceed their memory, or the host process of a shared data directory has exited. It can also
   * concern a single item, if a write could not read the value that it replaced, or if the item has
   * expired during a write whose outcome is unknown. A large transaction also fails with this code if
   * the keys that open transactions have read exceed their memory. On a DynamoDB table, an item
   * that the snapshot has read may also have changed or expired.
   */
  RINGLET_SNAPSHOT_EXPIRED: {
    definite: true,
    advice: 'Read again. To continue a listing in a newer state, use page().',
  },
  /**
   * The job whose result you requested is in the dead-letter queue, or its result could not be
   * stored.
   */
  RINGLET_JOB_FAILED: { definite: true, advice: 'Fix the cause, then call `queue.retry(id)`.' },
  /** The queue has neither a job nor a stored result with this ID. */
  RINGLET_JOB_UNKNOWN: {
    definite: true,
    advice: 'Check the ID, and add the job with `keepMs` so that its result is retained.',
  },
  /**
   * Backpressure: calls keep arriving faster than the cluster completes them, or more requests are queued in the client than `limits.clientHeldCountMax`,
   * `limits.clientHeldBytesMax` or `limits.memoryBytesMax` allows. `backup()` also fails with this code while another backup runs.
   */
  RINGLET_OVERLOADED: {
    definite: true,
    advice: 'Retry with backoff, or lower the request rate.',
  },
  /**
   * The node that was coordinating the request was killed, or its thread or process exited, and the
   * request could not safely continue on another node.
   */
  RINGLET_NODE_STOPPED: {
    definite: 'reads',
    advice: 'Retry the request. If `definite` is false, read the key before you retry the write.',
    adviceIfDefinite: 'Retry the request.',
  },
  /** The request's `signal` was aborted. The error's `name` is `AbortError`. */
  RINGLET_ABORTED: {
    definite: 'reads',
    advice: 'If `definite` is false and you need the outcome, read the key.',
    adviceIfDefinite: 'Repeat the call if you still need it.',
  },
  /**
   * The cluster or client was closed before the request started. `close()` does not wait for
   * requests.
   */
  RINGLET_CLOSED: {
    definite: true,
    advice: 'Await your requests before you call `close()`, or open the cluster again.',
  },
  /** The cluster was closed while the request was in flight. */
  RINGLET_INTERRUPTED: {
    definite: 'reads',
    advice: 'Await your requests before you call `close()`.',
  },
} as const satisfies Record<string, CodeEntry>;
