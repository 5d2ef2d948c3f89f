/** Converts whatever a handler throws into the fields that a job stores, and back into an error. */
import { shorten } from '../core/base/check.ts';
import { isError, messageOf, typeName } from '../core/errors.ts';
import { boundedJson } from './bounded-json.ts';

/**
 * Throw this from a job handler if a retry cannot succeed, for example because the task is invalid.
 * The job moves to the dead-letter queue immediately, even if it has attempts left. Like any error,
 * it accepts a message and `{ cause }`.
 *
 * It must be the thrown error itself, not the `cause` of another.
 *
 * @example throw new NonRetryableError('The address does not exist', { cause: error });
 */
export class NonRetryableError extends Error {
  override name = 'NonRetryableError';
}

export interface Failure {
  readonly problem: string;
  readonly stack?: string | undefined;
  readonly errorCode?: string | number | undefined;
}

/** The number of characters that are kept of an error's message, its stack and its code. */
const PROBLEM_LENGTH_MAX = 10_000;
const STACK_LENGTH_MAX = 4000;
const CODE_LENGTH_MAX = 100;
/** A stack trace repeats the error's message. That repetition is shortened to this length. */
const REPEATED_LENGTH_MAX = 200;
/**
 * The maximum number of errors that are followed in a `cause` chain, which may be long or circular.
 */
const CHAIN_LENGTH_MAX = 4;

const CAUSE_SEPARATOR = '\ncaused by ';

/**
 * Converts a thrown value into the fields that a job stores. `isFinal` is true if the job must not
 * be retried. This function never throws.
 */
export function failureOf(error: unknown): Failure & { readonly isFinal: boolean } {
  try {
    const chain = chainOf(error);
    const errorCode = chain.map(codeOf).find((code) => code !== undefined);
    // The AggregateError of a refused connection has no message of its own.
    const problem = describe(error) || chain.filter(isError).map(describe).find(Boolean) || '';
    return {
      problem,
      ...(isError(error) && { stack: stackOf(chain) }),
      ...(errorCode !== undefined && { errorCode }),
      // Checking the name also recognizes the class from another installed copy of Ringlet.
      isFinal:
        error instanceof NonRetryableError ||
        (isError(error) && error.name === 'NonRetryableError'),
    };
  } catch {
    const problem = 'The handler threw a value that cannot be converted to a string';
    return { problem, isFinal: false };
  }
}

/** Rebuilds a handler's error from a stored failure, to be the `cause` of another error. */
export function errorOf({ problem, stack, errorCode }: Partial<Failure>): Error {
  const error = new Error(problem);
  error.stack = stack ?? `Error: ${problem}`;
  return errorCode === undefined ? error : Object.assign(error, { code: errorCode });
}

/** Returns the thrown value, followed by its causes. */
function chainOf(error: unknown): unknown[] {
  const chain = [error];
  for (let last = error; isError(last) && chain.length < CHAIN_LENGTH_MAX; chain.push(last)) {
    const { cause, errors } = last as Partial<AggregateError>;
    last = cause ?? (Array.isArray(errors) ? errors[0] : undefined);
    if (last === undefined || chain.includes(last)) break;
  }
  return chain;
}

function codeOf(value: unknown): string | number | undefined {
  const { code } = Object(value) as { code?: unknown };
  if (typeof code === 'string') return code.slice(0, CODE_LENGTH_MAX);
  return Number.isFinite(code) ? (code as number) : undefined;
}

/** Describes a thrown value. It uses only an error's message, because other fields can hold credentials. */
function describe(thrown: unknown): string {
  const value: unknown = isError(thrown) ? thrown.message : thrown;
  if (typeof value === 'string') return value.slice(0, PROBLEM_LENGTH_MAX);
  const text = boundedJson(value, PROBLEM_LENGTH_MAX);
  return text === '{}' || text === 'null' ? messageOf(value) : text;
}

/**
 * Joins the stack traces of an error and its causes. Each gets an equal part of the length limit,
 * so that a long stack does not displace the causes.
 */
function stackOf(chain: readonly unknown[]): string {
  const lengthMax = Math.floor(STACK_LENGTH_MAX / chain.length) - CAUSE_SEPARATOR.length;
  const stacks = chain.map((one) => {
    // A cause may be a whole HTTP response, so only its type and its code are stored.
    const isOpaque = typeof one === 'object' && !isError(one);
    const text = isOpaque ? `a value of type ${typeName(one)}` : describe(one);
    const code = codeOf(one);
    const summary = shorten(text, REPEATED_LENGTH_MAX) + (code === undefined ? '' : ` [${code}]`);
    if (!isError(one)) return summary;
    const { stack, message, name } = one;
    if (typeof stack !== 'string' || typeof message !== 'string') return `${name}: ${summary}`;
    const start = message === '' ? -1 : stack.indexOf(`: ${message}`);
    const frames = start < 0 ? stack.replace(/^.*/, '') : stack.slice(start + 2 + message.length);
    return `${name}: ${summary}${frames.slice(0, lengthMax)}`;
  });
  return stacks.map((stack) => stack.slice(0, lengthMax)).join(CAUSE_SEPARATOR);
}
