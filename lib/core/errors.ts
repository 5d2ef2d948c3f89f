/**
 * `RingletError`, the one error class that applications receive, and helpers that inspect, describe
 * and wrap errors. The stable codes are in `error-codes.ts`.
 *
 * A message says what failed and why, followed by advice from the code that throws it.
 *
 * Invariant: an error is `definite` only if no replica holds, or will ever hold, what the operation
 * wrote. Otherwise the operation may have been applied, or may still be applied.
 */
import { errorCodes } from './error-codes.ts';

/** The `code` of a {@link RingletError}, such as `'RINGLET_TIMEOUT'`. */
export type ErrorCode = keyof typeof errorCodes;

/** The key of a map item in an error or a report. Its type depends on the `keyType` of its map. */
// biome-ignore lint/suspicious/noExplicitAny: the key must be assignable to the key type of its map.
export type ReportedKey = any;

/** The options of the {@link RingletError} constructor. */
interface RingletErrorOptions {
  /** @default true if the code's entry in {@link errorCodes} has `definite: true`, otherwise false */
  readonly definite?: boolean;
  readonly cause?: unknown;
  /** What to do in this case, as complete sentences. The message includes it after the problem. */
  readonly advice?: string | undefined;
  /** For internal use. The details of a RINGLET_UNIQUE_VIOLATION. */
  readonly violation?: UniqueViolation | undefined;
}

/** The properties that an error with the code RINGLET_UNIQUE_VIOLATION has. */
export type UniqueViolation = Required<Pick<RingletError, 'index' | 'conflictingKey'>>;

/** The progress of one call of `map.updateMany()`. */
export interface UpdateProgress {
  /** The number of items that received a new value. */
  readonly updated: number;
  /** The number of items that the callback deleted. */
  readonly deleted: number;
  /** The number of items that the callback skipped, or that were gone before they could be written. */
  readonly skipped: number;
  /**
   * The `cursor` option with which another call continues, also in another process. It is `null`
   * before the first item, and in the last report and the result of a call that has completed.
   */
  readonly cursor: string | null;
}

/** The parts that a message is composed of, kept so that another error can quote or reuse them. */
export interface MessageParts {
  readonly problem: string;
  readonly advice: string | undefined;
}

export const messageParts = new WeakMap<Error, MessageParts>();

/** The sentence that is appended to the message of every error that is not definite. */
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
  /** The number of leading entries or lines that were complete when the source of `setMany()` or `import()` failed. */
  declare readonly completedCount?: number;
  /** The progress that `map.updateMany()` had made when it failed. */
  declare readonly progress?: UpdateProgress;
  /** The key of the item on which `map.updateMany()` failed, if the error concerns one item. */
  declare readonly key?: ReportedKey;
  /** The name of the unique index, if the code is RINGLET_UNIQUE_VIOLATION. */
  declare readonly index?: string;
  /** The key of the item that already has the value, if the code is RINGLET_UNIQUE_VIOLATION. */
  declare readonly conflictingKey?: ReportedKey;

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
    if (options.violation !== undefined) Object.assign(this, options.violation);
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
 * Returns true if `error` is a {@link RingletError}, optionally with a specific `code`. Unlike
 * `instanceof`, it also recognizes errors from another installed copy of Ringlet.
 */
export function isRingletError(error: unknown, code?: ErrorCode): error is RingletError {
  const isOne =
    error instanceof RingletError ||
    (isError(error) && 'definite' in error && Object.hasOwn(errorCodes, codeOf(error) ?? ''));
  return isOne && (code === undefined || codeOf(error) === code);
}

/**
 * Returns true for an error of any JavaScript realm. In Jest and `node:vm`, the errors of Node.js
 * itself come from another realm.
 */
export function isError(value: unknown): value is Error {
  return value instanceof Error || typeName(value) === 'Error';
}

/** Returns the `code` of an error, such as `ENOENT`, or `null` if it has none. */
export function codeOf(error: unknown): string | null {
  return isError(error) && 'code' in error && typeof error.code === 'string' ? error.code : null;
}

/**
 * Replaces an error's stack trace with the current one, so that it leads to the application's code.
 * The original trace may end at the message port that delivered the response.
 */
export function withCaller(error: unknown): unknown {
  // `Error.captureStackTrace` is only guaranteed to exist in V8.
  const { captureStackTrace } = Error as ErrorConstructor & {
    captureStackTrace?: (target: object, caller: unknown) => void;
  };
  if (error instanceof RingletError) captureStackTrace?.(error, withCaller);
  return error;
}

/** Creates the error for an operation whose signal was aborted. */
export function abortError(
  operation: string,
  signal: AbortSignal,
  definite: boolean,
): RingletError {
  const problem = `${operation}: the operation was aborted by its AbortSignal`;
  return new RingletError('RINGLET_ABORTED', problem, { definite, cause: signal.reason });
}

/**
 * Throws a definite error if the signal is aborted. Call it only while the operation has not
 * written anything.
 *
 * @throws {RingletError} RINGLET_ABORTED
 */
export function checkAborted(operation: string, signal: AbortSignal | null | undefined): void {
  if (signal?.aborted === true) throw abortError(operation, signal, true);
}

/**
 * The maximum depth to which the causes of an error are followed. A limit is needed because an
 * error can be its own cause.
 */
export const CAUSE_DEPTH_MAX = 4;

/** The maximum number of an `AggregateError`'s errors that are described or serialized. */
const AGGREGATED_COUNT_MAX = 4;

/**
 * Returns the first few errors of an `AggregateError`, or the two errors of a `SuppressedError`.
 */
export function aggregatedIn(error: Error): readonly unknown[] {
  if ('suppressed' in error && 'error' in error) return [error.suppressed, error.error];
  const isAggregate = 'errors' in error && Array.isArray(error.errors);
  return isAggregate ? (error.errors as unknown[]).slice(0, AGGREGATED_COUNT_MAX) : [];
}

/**
 * The error classes whose messages often omit the underlying cause. Ringlet's own errors already
 * quote the cause where it helps.
 */
const wrapperNames: readonly string[] = ['Error', 'TypeError', 'AggregateError', 'SuppressedError'];

/**
 * Returns the message of an error, or a description of any other thrown value. It includes reasons
 * that only nested errors give, as in `fetch failed: connect ECONNREFUSED 127.0.0.1:8000`.
 */
export function messageOf(error: unknown): string {
  return describeNested(error, CAUSE_DEPTH_MAX);
}

function describeNested(error: unknown, depth: number): string {
  if (typeof error === 'string') return error;
  if (!isError(error)) return `A value of type ${typeName(error)} was thrown`;
  // The message of a SuppressedError says only that there were two errors.
  const own = error.name === 'SuppressedError' ? '' : String(error.message);
  const isWrapper = depth > 0 && (own === '' || wrapperNames.includes(error.name));
  const reasons: string[] = [];
  for (const nested of isWrapper ? [...aggregatedIn(error), error.cause] : []) {
    if (!isError(nested) && typeof nested !== 'string') continue;
    const reason = describeNested(nested, depth - 1);
    const problem = isError(nested) ? messageParts.get(nested)?.problem : undefined;
    if (!own.includes(problem ?? reason)) reasons.push(reason);
  }
  if (reasons.length === 0) return own || (codeOf(error) ?? error.name);
  const text = reasons.reduce((before, reason) => `${before.replace(/\.$/, '')}; ${reason}`);
  return own === '' ? text : `${own.replace(/\.$/, '')}: ${text}`;
}

/**
 * Returns the stack traces of an error and its causes, or an empty string for any other thrown
 * value.
 */
export function stacksOf(error: unknown): string {
  const stacks: string[] = [];
  for (let one = error; isError(one) && stacks.length <= CAUSE_DEPTH_MAX; ) {
    stacks.push(String(one.stack));
    one = one.cause ?? aggregatedIn(one)[0];
  }
  return stacks.join('\nCaused by: ');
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
  return reworded(error, problemOf(error) + PARTIAL_NOTE, { definite: false, cause: error });
}

const PARTIAL_NOTE = ' (other writes of this call may have succeeded)';

/** Reverses {@link indefinite} for a call whose other writes have been discarded. */
export function asDiscarded(error: unknown): unknown {
  if (!isRingletError(error) || error.definite) return error;
  return reworded(error, problemOf(error).replace(PARTIAL_NOTE, ''), { definite: true });
}

/** Marks an error as definite. Use it for a step that failed before the operation wrote anything. */
export function asDefinite(error: unknown): unknown {
  if (!isRingletError(error) || error.definite) return error;
  return reworded(error, problemOf(error), { definite: true, cause: error });
}

/** Rewrites the error of a step, such as a `get()` or a scan, so that it names the method that the application has called. */
export function renameCall(error: unknown, method: string): unknown {
  if (!isRingletError(error)) return error;
  const problem = problemOf(error).replace(
    /^(keys\[\d+\]: )?(?:get\(\)|(?:Scan|Map request)(?=:))/,
    `$1${method}()`,
  );
  return problem === problemOf(error) ? error : reworded(error, problem);
}

/** Copies an error with another description of the problem. It keeps all that `changes` omits. */
export function reworded(
  error: RingletError,
  problem: string,
  changes: RingletErrorOptions = {},
): RingletError {
  const { code, definite, cause } = error;
  const kept = { definite, cause, advice: adviceOf(error), violation: violationOf(error) };
  return new RingletError(code, problem, { ...kept, ...changes });
}

export function violationOf(error: unknown): UniqueViolation | undefined {
  if (!isRingletError(error, 'RINGLET_UNIQUE_VIOLATION')) return undefined;
  const { index, conflictingKey } = error;
  return index === undefined ? undefined : { index, conflictingKey: conflictingKey! };
}

/**
 * Returns an error's message without its advice. Use it to quote one error in another, so that the
 * outer message gives advice only once.
 */
export function problemOf(error: unknown): string {
  return (isError(error) ? messageParts.get(error)?.problem : undefined) ?? messageOf(error);
}

/**
 * Returns the advice that an error was created with. Pass it on when you wrap the error in another
 * one.
 */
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
    return 'object'; // The value is a revoked proxy, or its `toStringTag` getter throws.
  }
}
