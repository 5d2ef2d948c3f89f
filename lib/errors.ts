/**
 * The errors that applications get: one class, and a table of stable codes with advice for each.
 *
 * Invariant: an error is `definite` only if no replica holds or will ever hold what the operation
 * wrote. Without that, the operation may have happened, or may still happen.
 */

/**
 * Whether an error of this code is definite. `'reads'`: a read that fails with it is definite, and
 * a write is not unless the error says so.
 */
type Certainty = boolean | 'reads';

interface CodeEntry {
  readonly definite: Certainty;
  /** Advice to the user, in the imperative. It ends the error's message. */
  readonly advice: string;
  /** Replaces {@link advice} in definite errors. */
  readonly adviceIfDefinite?: string;
}

/** Every error code. The codes are stable; certainty and advice may change. */
export const errorCodes = {
  // Keys and values

  /** A key was neither text nor bytes. `String(id)` makes text of a number. */
  RINGLET_KEY_TYPE: { definite: true, advice: 'pass a string or a Uint8Array' },
  /** A key was empty, perhaps a variable that was not set. */
  RINGLET_KEY_EMPTY: { definite: true, advice: 'pass a key of at least one byte' },
  /** A key has more bytes than `keyBytesMax`. Letters beyond ASCII have two or more. */
  RINGLET_KEY_TOO_LARGE: { definite: true, advice: 'use a shorter key, or its hash' },
  /** A key is invalid text, such as half of an emoji. Two such keys could not be told apart. */
  RINGLET_KEY_ENCODING: { definite: true, advice: 'pass bytes if the key is not text' },
  /** The part that the message names cannot be encoded without loss. */
  RINGLET_VALUE_TYPE: { definite: true, advice: 'use a value that the codec can encode' },
  /** The encoded value has more bytes than `valueBytesMax`. */
  RINGLET_VALUE_TOO_LARGE: { definite: true, advice: 'split the value over several keys' },
  /** The value contains itself, or has more levels than `json({ depthMax })` allows. */
  RINGLET_VALUE_DEPTH: { definite: true, advice: 'flatten the value' },
  /**
   * The bytes could change while they are written: their buffer is shared, resizable or
   * transferred.
   */
  RINGLET_VALUE_BUFFER: { definite: true, advice: 'pass a copy: `value.slice()`' },
  /** The stored value cannot be decoded. The codec `bytes` returns it as it is. */
  RINGLET_VALUE_UNREADABLE: {
    definite: true,
    advice: 'open the bucket or map with the codec that wrote it',
  },

  // Contexts, sessions and siblings

  /** The `context` did not come from a read, or was changed. */
  RINGLET_CONTEXT_INVALID: { definite: true, advice: 'pass the context of a get, unchanged' },
  /** The `context` belongs to another key, bucket or cluster. */
  RINGLET_CONTEXT_MISMATCH: {
    definite: true,
    advice: 'get this key again and use its new context',
  },
  /** The `context` names a write that the node's file has lost. */
  RINGLET_CONTEXT_UNKNOWN_DOT: {
    definite: true,
    advice: 'get this key again and use its new context',
  },
  /** The `context` is longer than `contextBytesMax`. */
  RINGLET_CONTEXT_TOO_LARGE: {
    definite: true,
    advice: 'get this key again and use its new context',
  },
  /** Others wrote the key after the read that `ifContext` or `ifVersion` comes from. */
  RINGLET_CONTEXT_STALE: {
    definite: true,
    advice: 'read this key again, decide again and use its new context or version',
  },
  /** A session's token is damaged, or belongs to another cluster. */
  RINGLET_SESSION_INVALID: {
    definite: true,
    advice: 'pass a session of this cluster, or its token, unchanged',
  },
  /**
   * The session has seen `sessionKeyCountMax` keys. Use one for a user, not for a whole program.
   */
  RINGLET_SESSION_FULL: { definite: true, advice: 'clear the session or begin a new one' },
  /** No node that can be reached has a value that the session has seen. */
  RINGLET_SESSION_BEHIND: {
    definite: true,
    advice: 'wait for nodes to return, or read without the session',
  },
  /**
   * The key has [siblings](conflicts.md) and the bucket no resolver, or a session writes beside
   * siblings that it has not read.
   */
  RINGLET_CONFLICT: {
    definite: true,
    advice:
      'replace the siblings with `set`, merge them with `update` and a resolver, or open the bucket with `lastWriterWins`',
  },
  /** The key has `siblingCountMax` siblings. Look for a `put` without a `context`. */
  RINGLET_TOO_MANY_SIBLINGS: {
    definite: true,
    advice:
      'replace the siblings with `set`, and use `set` or `update` from then on, or open the bucket with `lastWriterWins`',
  },

  // Options

  /** An option or argument has an impossible value. */
  RINGLET_OPTION_INVALID: { definite: true, advice: 'correct the option' },
  /** There is no such option, and to ignore it would be worse. */
  RINGLET_OPTION_UNKNOWN: { definite: true, advice: 'correct the name of the option' },
  /** N, R or W is not a number of copies. */
  RINGLET_OPTION_N: { definite: true, advice: 'pass a whole number of copies' },
  /** A deadline is at most an hour, because every request has to end. */
  RINGLET_OPTION_DEADLINE: {
    definite: true,
    advice: 'pass a finite number of milliseconds above 0',
  },
  /** More nodes are to answer than there are copies, or nodes. */
  RINGLET_QUORUM_IMPOSSIBLE: {
    definite: true,
    advice: 'choose R and W from 1 to N, PR up to R, PW and DW up to W',
  },
  /** `partitions` is not one of [those allowed](options.md), or not that of the data folder. */
  RINGLET_RING_SIZE: {
    definite: true,
    advice: 'pass a power of two, or leave `partitions` out for a data folder that exists',
  },

  // Nodes and links

  /** A node's id is invalid, or there twice. */
  RINGLET_NODE_ID: {
    definite: true,
    advice: 'give each node a different id of at most 63 lower-case letters, digits and dashes',
  },
  /** The id is not in `cluster.nodeIds`. */
  RINGLET_NODE_UNKNOWN: { definite: true, advice: 'name a node of this cluster' },
  /** The ring cannot be changed in this way, or the change can no longer be taken back. */
  RINGLET_RING_CHANGE: {
    definite: true,
    advice: "look at the plan's `preview()` or at `cluster.ring()`",
  },
  /** A setting of a link, or a rule for messages, is wrong. */
  RINGLET_FAULT_SPEC: {
    definite: true,
    advice: 'correct the setting or rule; nothing was applied',
  },

  // The data folder

  /** The data folder cannot be made, read or written. */
  RINGLET_DATADIR: {
    definite: true,
    advice: 'mount its disk, correct its permissions, or use another folder',
  },
  /**
   * The name would be read as something else than a folder, or `SQLITE_USE_URI` is set in the
   * environment.
   */
  RINGLET_DATADIR_NAME: { definite: true, advice: 'pass the plain path of a folder' },
  /** A file in the folder is a link or has a second name. The folder itself may be a link. */
  RINGLET_DATADIR_LINK: {
    definite: true,
    advice: 'use real files and folders, not links, so that no two processes share a file',
  },
  /**
   * Another process has the folder open, or this one. `lockTimeoutMs` waits for it. `ringlet
   * export` and `ringlet inspect` work meanwhile.
   */
  RINGLET_DATADIR_LOCKED: {
    definite: true,
    advice: 'close it there, or open it with `shared: true` in both',
  },
  /** The process that runs the nodes has another release. */
  RINGLET_OTHER_RELEASE: {
    definite: true,
    advice: 'use the same release in all processes of a shared folder',
  },
  /** The folder is shared, and only the process that runs the nodes can do this. */
  RINGLET_ELSEWHERE: {
    definite: true,
    advice: 'do it in the process that opened the folder first',
  },
  /**
   * The folder, or a file in it, belongs to another cluster, or was made with other `nodes` or
   * another `seed`. Leave both out: the folder knows its own.
   */
  RINGLET_DATADIR_FOREIGN: {
    definite: true,
    advice: 'use the folder that belongs to this cluster',
  },
  /** A newer Ringlet wrote the folder. Nothing was changed in it. */
  RINGLET_FORMAT_NEWER: { definite: true, advice: 'use the newer Ringlet that wrote this folder' },

  // Tables

  /** The [table](tables.md) is missing, is another program's, or refuses this client or its clock. */
  RINGLET_TABLE: { definite: true, advice: 'correct what the message names' },
  /** The server of the table has no transactions or no stream, or a package for it is missing. */
  RINGLET_UNSUPPORTED: { definite: true, advice: 'use a server that has it' },

  // The installation

  /**
   * The installed SQLite has a bug that loses commits. Look for an override of `better-sqlite3` in
   * your program's package.json.
   */
  RINGLET_SQLITE_VERSION: {
    definite: true,
    advice: 'install the better-sqlite3 that package.json names',
  },
  /** This Node.js is older than 22.20. */
  RINGLET_NODE_VERSION: { definite: true, advice: 'run on a newer Node.js' },
  /**
   * A bundler has put Ringlet into one file, so its threads cannot find theirs. Install it where
   * the program runs.
   */
  RINGLET_BUNDLED: {
    definite: true,
    advice:
      "leave `ringlet` out of the bundle: `serverExternalPackages: ['ringlet']` for Next.js, the option `external` of other bundlers",
  },
  /**
   * A tool has copied only some files of the package. With Next.js, `outputFileTracingIncludes`
   * names others.
   */
  RINGLET_FILES_MISSING: {
    definite: true,
    advice: 'copy the whole folder `node_modules/ringlet`, or install it where the program runs',
  },

  // Files and disks

  /**
   * A node's file lacks commits that [no other node can
   * have](recover.md#several-nodes-files-are-damaged-or-gone).
   */
  RINGLET_STORE_ROLLED_BACK: {
    definite: true,
    advice: "put the node's files back, logs included, or accept the loss with `ringlet recover`",
  },
  /**
   * `cluster.json` is damaged or missing, or a node's file whose data no other node can have: see
   * [Recover](recover.md).
   */
  RINGLET_STORE_CORRUPT: {
    definite: true,
    advice: 'restore the file from a backup, or run `ringlet recover`; nothing was changed',
  },
  /**
   * The disk refused a node's file, and the node is started again. If the file could not even be
   * opened, the error is definite.
   */
  RINGLET_STORE_FAILED: {
    definite: false,
    advice: 'read again before you write again',
    adviceIfDefinite: 'remove the cause and open the cluster again; nothing was written',
  },
  /**
   * A line is no line of an export, or this cluster does not take its key or value. The lines
   * before it are stored.
   */
  RINGLET_LINE_INVALID: {
    definite: true,
    advice:
      'correct the line and import all lines again; values that are the same already are not written again',
  },
  /** Too few copies of the key are sound. A smaller `r` may still succeed. */
  RINGLET_RECORD_CORRUPT: {
    definite: 'reads',
    advice: 'restore the key from a backup or write it again',
  },
  /** A node, or a new folder, has no space left. Nodes notice by themselves when there is some. */
  RINGLET_DISK_FULL: { definite: true, advice: 'free disk space; reads go on' },

  // Requests

  /** Fewer nodes are up than [must answer](quorums.md), or the ring is just changing. */
  RINGLET_UNAVAILABLE: {
    definite: true,
    advice: 'see `cluster.events.recent` for why nodes are down; wait for them or lower the quorum',
  },
  /**
   * Some nodes did what they were asked, the others refused or stopped. A write is on some nodes
   * and may spread.
   */
  RINGLET_QUORUM_UNMET: {
    definite: 'reads',
    advice: 'read again before you write again',
    adviceIfDefinite: 'wait for nodes to return or lower the quorum',
  },
  /**
   * Nodes are slow, paused or cut off, or the thread that asked was busy. If it happens often, look
   * at `cluster.stats()`, or raise `timeoutMs`.
   */
  RINGLET_TIMEOUT: {
    definite: 'reads',
    advice: 'read again before you write again',
    adviceIfDefinite: 'try again, or allow more time',
  },
  /**
   * More changes wait for a loop over `map.watch` than `watchBytesMax` allows, or the process that
   * ran the nodes of a shared folder has ended.
   */
  RINGLET_WATCH_BEHIND: {
    definite: true,
    advice: 'watch again with `initial: true`; with `latestOnly: true` fewer changes wait',
  },
  /** The job whose result was asked for is dead, or its result could not be stored. */
  RINGLET_JOB_FAILED: { definite: true, advice: 'mend the cause, and `retry` a dead job' },
  /** The queue has no job of this id, and no result of one. Results are only kept with `keepMs`. */
  RINGLET_JOB_UNKNOWN: { definite: true, advice: 'add the job with `keepMs`' },
  /** More requests wait than `clientHeldCountMax` or `clientHeldBytesMax` allows. */
  RINGLET_OVERLOADED: { definite: true, advice: 'slow down and try again' },
  /** The node that worked on the request was killed, or its thread died. */
  RINGLET_NODE_STOPPED: {
    definite: 'reads',
    advice: 'read again before you write again',
    adviceIfDefinite: 'try again',
  },
  /** The request's `signal` ended it. The error's `name` is `AbortError`. */
  RINGLET_ABORTED: {
    definite: 'reads',
    advice: 'read again before you write again',
    adviceIfDefinite: 'start it again if you still need it; nothing was changed',
  },
  /**
   * The cluster or the client was closed before the call had begun its work: `close` waits for no
   * request.
   */
  RINGLET_CLOSED: {
    definite: true,
    advice: 'await requests before you call `close`, or open the cluster again',
  },
  /** The cluster was closed while the request was under way. */
  RINGLET_INTERRUPTED: { definite: 'reads', advice: 'await requests before you call `close`' },
} as const satisfies Record<string, CodeEntry>;

/** A stable error code. */
export type ErrorCode = keyof typeof errorCodes;

interface RingletErrorOptions {
  /** @default true if the code's entry in {@link errorCodes} has `definite: true`, otherwise false */
  readonly definite?: boolean;
  readonly cause?: unknown;
  /** What to do in this case, as complete sentences. The message includes it after the problem. */
  readonly advice?: string | undefined;
}

/** The parts that a message is composed of, kept so that another error can quote or reuse them. */
interface MessageParts {
  readonly problem: string;
  readonly advice: string | undefined;
}

const messageParts = new WeakMap<Error, MessageParts>();

/** Ends the message of every error that is not definite. */
const INDEFINITE_NOTICE = 'The operation may have been applied, so check before you retry it.';

/**
 * The error that every public function throws or rejects with. Any other error class indicates a bug
 * in Ringlet, or comes from one of your own callbacks.
 */
export class RingletError extends Error {
  override name = 'RingletError';
  /** Identifies the kind of error. Codes are stable across releases, but messages may change. */
  readonly code: ErrorCode;
  /**
   * True if the operation was not applied and never will be, so it is safe to retry. False if the
   * outcome is unknown: the operation may have been applied, or may still be applied later.
   */
  readonly definite: boolean;

  /** @param message What failed and why. A final period is added if it is missing. */
  constructor(code: ErrorCode, message: string, options: RingletErrorOptions = {}) {
    const definite = options.definite ?? errorCodes[code].definite === true;
    const parts = { problem: message, advice: options.advice || undefined };
    super(
      composeMessage(parts, definite),
      options.cause === undefined ? undefined : { cause: options.cause },
    );
    this.code = code;
    this.definite = definite;
    messageParts.set(this, parts);
    if (code === 'RINGLET_ABORTED') this.name = 'AbortError';
  }

  /** The path of this code's section in the error reference, relative to your project's root. */
  get help(): string {
    return `node_modules/ringlet/docs/errors.md#${this.code.toLowerCase()}`;
  }
}

function composeMessage({ problem, advice }: MessageParts, definite: boolean): string {
  const sentences = [asSentence(problem)];
  if (advice !== undefined) sentences.push(asSentence(advice));
  if (!definite) sentences.push(INDEFINITE_NOTICE);
  return sentences.join(' ');
}

/** Adds a final period unless `text` already ends a sentence. */
export function asSentence(text: string): string {
  return /[.?!]$/.test(text) ? text : `${text}.`;
}

/**
 * True for a {@link RingletError}, also of another copy of this package, that has `code` if one is
 * given.
 */
export function isRingletError(error: unknown, code?: ErrorCode): error is RingletError {
  const isOne =
    error instanceof RingletError ||
    (isError(error) && 'definite' in error && Object.hasOwn(errorCodes, codeOf(error) ?? ''));
  return isOne && (code === undefined || codeOf(error) === code);
}

/**
 * Also recognises errors of other JavaScript contexts. In Jest and `node:vm`, Node.js's own errors
 * are such.
 */
function isError(value: unknown): value is Error {
  return value instanceof Error || typeName(value) === 'Error';
}

/** The `code` of an error, such as `ENOENT`; `null` if there is none. */
export function codeOf(error: unknown): string | null {
  return isError(error) && 'code' in error && typeof error.code === 'string' ? error.code : null;
}

/**
 * Replaces an error's stack by the present one, so that it leads to the application's code. The
 * original may end at the message port that an answer came from.
 */
export function withCaller(error: unknown): unknown {
  // Only V8 is sure to have this function.
  const { captureStackTrace } = Error as ErrorConstructor & {
    captureStackTrace?: (target: object, caller: unknown) => void;
  };
  if (error instanceof RingletError) captureStackTrace?.(error, withCaller);
  return error;
}

/** The error for an operation whose signal was aborted. */
export function abortError(
  operation: string,
  signal: AbortSignal,
  definite: boolean,
): RingletError {
  const problem = `${operation}: the operation was aborted by its AbortSignal`;
  return new RingletError('RINGLET_ABORTED', problem, { definite, cause: signal.reason });
}

/**
 * Call this between steps that change nothing: the error is definite.
 *
 * @throws {RingletError} RINGLET_ABORTED
 */
export function checkAborted(operation: string, signal: AbortSignal | null | undefined): void {
  if (signal?.aborted === true) throw abortError(operation, signal, true);
}

/** An error as threads send it: structured clone would drop its class, `code` and `definite`. */
export interface ErrorData {
  readonly name: string;
  readonly message: string;
  readonly stack: string | null;
  readonly code: string | null;
  readonly definite: boolean;
  /** Present for a {@link RingletError}. */
  readonly parts?: MessageParts | undefined;
}

/** Takes any thrown value, not only errors. */
export function encodeError(error: unknown): ErrorData {
  if (!isError(error)) {
    return { name: 'Error', message: messageOf(error), stack: null, code: null, definite: false };
  }
  const code = codeOf(error);
  const definite = isRingletError(error) && error.definite;
  const { name, message, stack = null } = error;
  return { name, message, stack, code, definite, parts: messageParts.get(error) };
}

/** The inverse of {@link encodeError}. Makes a {@link RingletError} if the code is one of ours. */
export function decodeError(data: ErrorData): Error {
  const isKnown = data.code !== null && Object.hasOwn(errorCodes, data.code);
  const error = isKnown
    ? new RingletError(data.code as ErrorCode, '', { definite: data.definite })
    : Object.assign(
        new Error(),
        { name: data.name },
        data.code === null ? {} : { code: data.code },
      );
  error.message = data.message;
  if (isKnown) messageParts.set(error, data.parts ?? { problem: data.message, advice: undefined });
  if (data.stack !== null) error.stack = data.stack;
  return error;
}

/** The message of an error, or a description of any other thrown value. */
export function messageOf(error: unknown): string {
  if (isError(error)) return error.message;
  return typeof error === 'string' ? error : `A value of type ${typeName(error)} was thrown`;
}

/**
 * Quotes a path for a message, so that unprintable characters and spaces at its ends are visible.
 */
export function quote(file: string): string {
  return JSON.stringify(file);
}

/**
 * Converts the error of one write into the error of a multi-write operation. A definite error
 * becomes indefinite, because the other writes may have been applied.
 */
export function indefinite(error: unknown): unknown {
  if (!isRingletError(error) || !error.definite) return error;
  const problem = `${problemOf(error)} (other writes of this call may have succeeded)`;
  const advice = adviceOf(error);
  return new RingletError(error.code, problem, { definite: false, cause: error, advice });
}

/** Marks an error as definite. Use it for a step that failed before the operation wrote anything. */
export function asDefinite(error: unknown): unknown {
  if (!isRingletError(error) || error.definite) return error;
  const advice = adviceOf(error);
  return new RingletError(error.code, problemOf(error), { definite: true, cause: error, advice });
}

/**
 * What failed and why, without the advice. Use it to quote one error in another, so that the outer
 * message gives advice only once.
 */
export function problemOf(error: unknown): string {
  return (isError(error) ? messageParts.get(error)?.problem : undefined) ?? messageOf(error);
}

/** The advice that an error was created with. Pass it on when you wrap the error in another one. */
export function adviceOf(error: unknown): string | undefined {
  return isError(error) ? messageParts.get(error)?.advice : undefined;
}

/** Names the type of a value, for messages that must not show the value itself. Never throws. */
export function typeName(value: unknown): string {
  if (typeof value !== 'object') return typeof value;
  if (value === null) return 'null';
  try {
    return Object.prototype.toString.call(value).slice(8, -1).slice(0, 40);
  } catch {
    return 'object'; // A revoked proxy, or a `toStringTag` that throws.
  }
}
