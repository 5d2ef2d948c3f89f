/** Chooses the keys that a story follows. The first of four rules that yields a key applies. */
import type { ItemKey } from './call-keys.ts';
import type { Execution, ModuleCall } from './call-log.ts';
import { callerOf, type Observation } from './call-patterns.ts';
import { isOfOperation, quotes } from './failed-operation.ts';
import type { Interruption } from './interruptions.ts';

export interface Focus {
  readonly keys: readonly ItemKey[];
  /** The rule that has applied, as a clause such as "the problem names it". */
  readonly reason: string;
  /** The calls that have led to the choice. */
  readonly calls: readonly ModuleCall[];
}

const KEY_COUNT_MAX = 4;

const WORD = String.raw`[\p{L}\p{N}_]`;
const SEPARATOR = String.raw`[^\p{L}\p{N}]`;

/** @param observations They are ordered by time. */
export function focusOf(
  problem: string,
  failedOperation: Execution | null,
  calls: readonly ModuleCall[],
  interruptions: readonly Interruption[],
  observations: readonly Observation[],
): Focus | null {
  const named = keysNamedIn(problem, calls);
  if (named.length > 0) {
    const reason = `the problem names ${named.length > 1 ? 'them' : 'it'}`;
    return { keys: named, reason, calls: [] };
  }
  // An error can also reach the problem from a job, from an unawaited promise or from `verify`.
  const source = isOfOperation(problem)
    ? undefined
    : (calls.findLast(({ operation }) => quotes(problem, operation?.error)) ??
      calls.findLast(({ error }) => quotes(problem, error?.message)));
  const failed =
    source ?? calls.find(({ operation }) => operation !== null && operation === failedOperation);
  const hasHung = failedOperation?.endMs === Number.POSITIVE_INFINITY;
  const interruption = interruptions
    .toSorted((a, b) => a.weight - b.weight || a.atMs - b.atMs)
    .at(-1);
  const candidates: [readonly ModuleCall[], string][] = [
    [
      calls.filter((call) => (call.operation ?? call) === (failed?.operation ?? failed)),
      `${failed && callerOf(failed)} ${hasHung ? 'hung' : 'threw the error'}, and had used %`,
    ],
    [
      interruption?.weight ? interruption.calls : [],
      `the problem names no key, and ${interruption && callerOf(interruption.calls[0]!)} was using % when it was interrupted`,
    ],
    [
      observations.at(-1)?.calls ?? [],
      'the problem names no key, and the latest observation concerns %',
    ],
  ];
  for (const [own, reason] of candidates) {
    const keys = keysOf(own).slice(-KEY_COUNT_MAX);
    if (keys.length > 0)
      return {
        keys,
        reason: reason.replace(/%(?!.*%)/, keys.length > 1 ? 'them' : 'it'),
        calls: own,
      };
  }
  return null;
}

function keysOf(calls: readonly ModuleCall[]): ItemKey[] {
  const touches = calls.flatMap((call) => call.touches);
  return [...new Map(touches.map((one) => [`${one.kind} ${one.subject}`, one])).values()];
}

/** Returns the keys that a message names. Of overlapping matches, such as `cart` and `cart:1`, the longest counts. */
function keysNamedIn(problem: string, calls: readonly ModuleCall[]): ItemKey[] {
  // The prefix names the operation and the line, which are no keys.
  const message = problem.replace(/^(verify\(\)|operation "[^"]*") failed( at .*?:\d+)?:/i, '');
  if (message.includes(' did not finish within ')) return [];
  const matches = keysOf(calls).flatMap((key) => {
    const match = patternOf(key)?.exec(message);
    return match ? { key, start: match.index, end: match.index + match[0].length } : [];
  });
  return matches
    .filter(({ start, end }) =>
      matches.every(
        (one) => one.start > start || one.end < end || one.end - one.start === end - start,
      ),
    )
    .sort((a, b) => a.start - b.start)
    .slice(0, KEY_COUNT_MAX)
    .map(({ key }) => key);
}

/** A key matches as whole words, with any punctuation between them, so "order 17" names the key `order:17`. */
function patternOf({ name, key }: ItemKey): RegExp | null {
  const parts = [key].flat();
  if (!parts.every((part) => typeof part === 'string' || typeof part === 'number')) return null;
  const words = parts.join(' ').match(/[\p{L}\p{N}]+/gu);
  if (words === null) return null;
  const body = words.join(`${SEPARATOR}{1,4}`);
  // A number or a letter is likely to be a count or an article, unless quotes or a noun mark it as a key.
  const isAmbiguous = words.length === 1 && /^(\d+|.)$/u.test(body);
  const noun = (name.match(/[\p{L}\p{N}]+/gu)?.at(-1) ?? 'key').replace(/(ie|e)?s$/, '');
  const nouns = [noun, noun.charAt(0).toUpperCase() + noun.slice(1), '[kK]ey', '[iI][dD]'].join(
    '|',
  );
  const marker = isAmbiguous ? `(?<=['"\`#]|(?<!${WORD})(${nouns})(e|y|e?s|ies)?[ :=]{1,2})` : '';
  return new RegExp(`${marker}(?<!${WORD})${body}(?!${WORD})`, 'u');
}
