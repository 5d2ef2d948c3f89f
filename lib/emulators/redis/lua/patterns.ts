/**
 * A backtracking matcher for Lua patterns such as `^%s*(%d+)`. They cannot be translated to regular
 * expressions, because `%b()` matches balanced brackets.
 */
import { LuaError, type Value } from './values.ts';

/** The `length` that marks a position capture, which is written `()`. */
const POSITION = -2;
const OPEN = -1;
const CAPTURE_COUNT_MAX = 32;
const DEPTH_MAX = 200;

const classes: Readonly<Record<string, RegExp>> = {
  a: /[A-Za-z]/,
  c: /[\0-\x1f\x7f]/,
  d: /\d/,
  l: /[a-z]/,
  p: /[!-/:-@[-`{-~]/,
  s: /[\t-\r ]/,
  u: /[A-Z]/,
  w: /[A-Za-z0-9]/,
  x: /[0-9A-Fa-f]/,
  z: /\0/,
};

export interface Match {
  readonly start: number;
  readonly end: number;
  readonly captures: readonly Value[];
  /** The captures, or the whole match if there are none. */
  readonly values: readonly Value[];
}

export class Matcher {
  private readonly text: string;
  private readonly pattern: string;
  private readonly isAnchored: boolean;
  private readonly step: () => void;
  private captures: { start: number; length: number }[] = [];
  private depth = 0;

  constructor(text: string, pattern: string, step: () => void, mayAnchor = true) {
    this.isAnchored = mayAnchor && pattern.startsWith('^');
    this.text = text;
    this.pattern = this.isAnchored ? pattern.slice(1) : pattern;
    this.step = step;
  }

  /**
   * Returns the first match at or after a position, or `null`.
   * @throws {LuaError}
   */
  find(from: number): Match | null {
    for (let start = from; start <= this.text.length; start++) {
      this.captures = [];
      const end = this.match(start, 0);
      if (end >= 0) {
        const captures = this.captured();
        const values = captures.length > 0 ? captures : [this.text.slice(start, end)];
        return { start, end, captures, values };
      }
      if (this.isAnchored) break;
    }
    return null;
  }

  private captured(): Value[] {
    return this.captures.map(({ start: at, length }) => {
      if (length === OPEN) throw new LuaError('unfinished capture');
      return length === POSITION ? at + 1 : this.text.slice(at, at + length);
    });
  }

  /**
   * Matches the pattern from index `from` against the text at `start`. Returns the end of the
   * match, or -1.
   */
  private match(start: number, from: number): number {
    if (++this.depth > DEPTH_MAX) throw new LuaError('pattern too complex');
    try {
      return this.matchRest(start, from);
    } finally {
      this.depth--;
    }
  }

  private matchRest(start: number, from: number): number {
    const { text, pattern } = this;
    let at = start;
    let index = from;
    for (;;) {
      this.step();
      if (index === pattern.length) return at;
      const sign = pattern[index]!;
      if (sign === '(') {
        const isPosition = pattern[index + 1] === ')';
        return this.capture(at, index + (isPosition ? 2 : 1), isPosition ? POSITION : OPEN);
      }
      if (sign === ')') return this.endCapture(at, index + 1);
      if (sign === '$' && index === pattern.length - 1) return at === text.length ? at : -1;
      const next = pattern[index + 1] ?? '';
      if (sign === '%' && next === 'b') {
        at = this.balanced(at, index);
        if (at < 0) return -1;
        index += 4;
        continue;
      }
      if (sign === '%' && next === 'f') {
        if (pattern[index + 2] !== '[') throw new LuaError("missing '[' after '%f' in pattern");
        const end = this.endOfClass(index + 2);
        const isIn = (position: number) => this.isInSet(text[position] ?? '\0', index + 2, end - 1);
        if (isIn(at - 1) || !isIn(at)) return -1;
        index = end;
        continue;
      }
      if (sign === '%' && /\d/.test(next)) {
        const { start: first, length } = this.captures[Number(next) - 1] ?? {
          start: 0,
          length: OPEN,
        };
        if (length < 0) throw new LuaError('invalid capture index');
        if (!text.startsWith(text.slice(first, first + length), at)) return -1;
        at += length;
        index += 2;
        continue;
      }
      const end = this.endOfClass(index);
      const fits = (position: number) =>
        position < text.length && this.fits(text[position]!, index, end);
      const suffix = pattern[end] ?? '';
      if (suffix === '?') {
        const rest = fits(at) ? this.match(at + 1, end + 1) : -1;
        if (rest >= 0) return rest;
        index = end + 1;
      } else if (suffix === '*' || suffix === '+') {
        let count = 0;
        while (fits(at + count)) {
          this.step();
          count++;
        }
        for (; count >= (suffix === '+' ? 1 : 0); count--) {
          const rest = this.match(at + count, end + 1);
          if (rest >= 0) return rest;
        }
        return -1;
      } else if (suffix === '-') {
        for (;;) {
          const rest = this.match(at, end + 1);
          if (rest >= 0) return rest;
          if (!fits(at)) return -1;
          at++;
        }
      } else {
        if (!fits(at)) return -1;
        at++;
        index = end;
      }
    }
  }

  private capture(at: number, index: number, length: number): number {
    if (this.captures.length === CAPTURE_COUNT_MAX) throw new LuaError('too many captures');
    this.captures.push({ start: at, length });
    const end = this.match(at, index);
    if (end < 0) this.captures.pop();
    return end;
  }

  private endCapture(at: number, index: number): number {
    const capture = this.captures.findLast(({ length }) => length === OPEN);
    if (capture === undefined) throw new LuaError('invalid pattern capture');
    capture.length = at - capture.start;
    const end = this.match(at, index);
    if (end < 0) capture.length = OPEN;
    return end;
  }

  private balanced(start: number, index: number): number {
    const [open, close] = [this.pattern[index + 2], this.pattern[index + 3]];
    if (close === undefined) throw new LuaError('unbalanced pattern');
    if (this.text[start] !== open) return -1;
    let depth = 1;
    for (let at = start + 1; at < this.text.length; at++) {
      this.step();
      if (this.text[at] === close) {
        if (--depth === 0) return at + 1;
      } else if (this.text[at] === open) depth++;
    }
    return -1;
  }

  /**
   * Returns the pattern index after a single character, a class such as `%a`, or a set such as
   * `[^a-z]`.
   */
  private endOfClass(start: number): number {
    const { pattern } = this;
    if (pattern[start] === '%') {
      if (start + 1 < pattern.length) return start + 2;
      throw new LuaError("malformed pattern (ends with '%')");
    }
    if (pattern[start] !== '[') return start + 1;
    let at = start + (pattern[start + 1] === '^' ? 2 : 1);
    do {
      if (at >= pattern.length) throw new LuaError("malformed pattern (missing ']')");
      at += pattern[at] === '%' ? 2 : 1;
    } while (pattern[at] !== ']');
    return at + 1;
  }

  private fits(character: string, start: number, end: number): boolean {
    const sign = this.pattern[start]!;
    if (sign === '.') return true;
    if (sign === '%') return isInClass(character, this.pattern[start + 1]!);
    return sign === '[' ? this.isInSet(character, start, end - 1) : sign === character;
  }

  /** @param end The index of the set's closing bracket in the pattern. */
  private isInSet(character: string, start: number, end: number): boolean {
    const { pattern } = this;
    const isNegated = pattern[start + 1] === '^';
    for (let at = start + (isNegated ? 2 : 1); at < end; at++) {
      if (pattern[at] === '%') {
        if (isInClass(character, pattern[++at]!)) return !isNegated;
      } else if (pattern[at + 1] === '-' && at + 2 < end) {
        if (pattern[at]! <= character && character <= pattern[at + 2]!) return !isNegated;
        at += 2;
      } else if (pattern[at] === character) return !isNegated;
    }
    return isNegated;
  }
}

function isInClass(character: string, name: string): boolean {
  const found = classes[name.toLowerCase()];
  if (found === undefined || !/[A-Za-z]/.test(name)) return name === character;
  return found.test(character) === (name === name.toLowerCase());
}
