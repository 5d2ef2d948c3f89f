/** Decides whether two runs have failed in the same way, so that shrinking cannot replace one bug with another. */
import { isSameProblem } from '../../simulator/internal.ts';

export interface Problem {
  /** `verify` has failed, the module has thrown an error, hung or not recovered, or Ringlet has broken a guarantee. */
  readonly kind: 'verify' | 'error' | 'recovery' | 'guarantee';
  readonly message: string;
  /** The words of the message that also occur in keys. They can change while the failure stays the same. */
  readonly keyWords?: readonly string[];
}

/** Returns the words of a text, except for those with digits. A plural counts as its singular. */
export function wordsIn(text: string): string[] {
  const words = text.match(/[\p{L}\p{N}]+/gu) ?? [];
  return words.filter((word) => !/\p{N}/u.test(word)).map((word) => word.replace(/(?<=..)s$/, ''));
}

/** Returns the part of the module that has hung, such as `operation "pay"`, or `undefined` for another problem. */
export function hungPartOf({ kind, message }: Problem): string | undefined {
  return kind === 'error' ? /^(.*?) did not finish within \d/.exec(message)?.[1] : undefined;
}

/**
 * Two hangs are the same if they are of the same operation, and two errors if they come from the same line. Otherwise,
 * the messages must have the same words, apart from numbers, keys and quoted values.
 */
export function isSameFailure(one: Problem, other: Problem): boolean {
  if (one.kind !== other.kind || hungPartOf(one) !== hungPartOf(other)) return false;
  if (one.kind === 'guarantee') return isSameProblem(one.message, other.message);
  if (one.kind === 'recovery') return one.message.split('"')[1] === other.message.split('"')[1];
  const [first, second] = [one, other].map(({ message }) => {
    const [, position = '', text = message] =
      /^.*? failed( at .*?:\d+)?: (.*)/s.exec(message) ?? [];
    return { position, words: wordsIn(text.replace(/"[^"]*"|\b[\da-f]{8}-[\da-f-]{27}\b/g, '')) };
  });
  if (first!.position !== second!.position) return false;
  const keyWords = [...(one.keyWords ?? []), ...(other.keyWords ?? [])];
  const isWithin = (words: string[], others: string[]): boolean =>
    words.every((word) => others.includes(word) || keyWords.includes(word));
  return (
    first!.position !== '' ||
    (isWithin(first!.words, second!.words) && isWithin(second!.words, first!.words))
  );
}
