/**
 * Redis's glob patterns, with `*`, `?`, `[a-c]`, `[^a]`, and `\` as the escape character. Patterns
 * and keys are binary strings, so they are compared byte by byte.
 */

/** Returns a pattern's literal prefix, with which all matching keys start. */
export function literalStart(pattern: string): string {
  return /^[^*?[\\]*/.exec(pattern)![0];
}

/**
 * True if a key matches a pattern. It backtracks only to the last `*`, so the time is at most the
 * product of the two lengths.
 */
export function matchesGlob(pattern: string, key: string): boolean {
  let [at, position] = [0, 0];
  let star = -1;
  let starPosition = 0;
  while (position < key.length) {
    if (pattern[at] === '*') {
      star = at++;
      starPosition = position;
      continue;
    }
    const next = at < pattern.length ? matchOne(pattern, at, key[position]!) : -1;
    if (next >= 0) {
      at = next;
      position++;
    } else if (star >= 0) {
      at = star + 1;
      position = ++starPosition;
    } else return false;
  }
  while (pattern[at] === '*') at++;
  return at >= pattern.length;
}

/**
 * Matches one character, and returns the next position in the pattern, or -1 if it does not match.
 */
function matchOne(pattern: string, at: number, character: string): number {
  if (pattern[at] === '?') return at + 1;
  if (pattern[at] === '[') return matchClass(pattern, at + 1, character);
  const start = pattern[at] === '\\' && at + 1 < pattern.length ? at + 1 : at;
  return pattern[start] === character ? start + 1 : -1;
}

function matchClass(pattern: string, start: number, character: string): number {
  const isNegated = pattern[start] === '^';
  let at = isNegated ? start + 1 : start;
  let isIn = false;
  // As in Redis, the end of the pattern closes an unterminated character class.
  while (at < pattern.length && pattern[at] !== ']') {
    if (pattern[at] === '\\' && at + 1 < pattern.length) {
      isIn ||= pattern[at + 1] === character;
      at += 2;
    } else if (pattern[at + 1] === '-' && at + 2 < pattern.length) {
      const [low, high] = [pattern[at]!, pattern[at + 2]!].sort();
      isIn ||= low! <= character && character <= high!;
      at += 3;
    } else {
      isIn ||= pattern[at] === character;
      at++;
    }
  }
  return isIn === isNegated ? -1 : at + 1;
}
