/** Turns the error of a handler into texts that a job stores. A handler may throw anything. */
import { shorten } from '../base/check.ts';
import { messageOf } from '../errors.ts';

export interface Failure {
  readonly problem: string;
  readonly stack?: string;
}

/** Characters that are kept of an error's message, and of its stack. */
const PROBLEM_LENGTH_MAX = 10_000;
const STACK_LENGTH_MAX = 4000;
/** A stack repeats the message. */
const REPEATED_LENGTH_MAX = 200;
/** An error may be its own cause. */
const CAUSE_COUNT_MAX = 4;

export function failureOf(error: unknown): Failure {
  try {
    if (error instanceof Error) {
      return { problem: String(error.message).slice(0, PROBLEM_LENGTH_MAX), stack: stackOf(error) };
    }
    const text = typeof error === 'string' ? error : JSON.stringify(error)?.replace(/^\{\}$/, '');
    return { problem: (text || messageOf(error)).slice(0, PROBLEM_LENGTH_MAX) };
  } catch {
    return { problem: 'The handler threw a value that cannot be converted to a string' };
  }
}

/** With those of its causes. Other members are left out: those of HTTP clients have passwords. */
function stackOf(error: Error): string {
  const stacks: string[] = [];
  for (let one: unknown = error; one instanceof Error && stacks.length < CAUSE_COUNT_MAX; ) {
    const message = String(one.message);
    stacks.push(String(one.stack).replace(message, () => shorten(message, REPEATED_LENGTH_MAX)));
    one = one instanceof AggregateError ? one.errors[0] : one.cause;
  }
  return stacks.join('\ncaused by ').slice(0, STACK_LENGTH_MAX);
}
