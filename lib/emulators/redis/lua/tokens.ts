/**
 * The lexer for Lua scripts. Its input and its string tokens are binary strings, with one character
 * per byte.
 */
import { LuaError } from './values.ts';

export interface Token {
  readonly kind: 'name' | 'keyword' | 'number' | 'text' | 'sign' | 'end';
  readonly text: string;
  readonly line: number;
}

const keywords = new Set(
  'and break do else elseif end false for function if in local nil not or repeat return then true until while'.split(
    ' ',
  ),
);

const SPACE = /[ \t\r\n\v\f]+/y;
const LONG = /\[(=*)\[/y;
const COMMENT = /--[^\n]*/y;
const NAME = /[A-Za-z_][A-Za-z0-9_]*/y;
const NUMBER = /0[xX][0-9a-fA-F]+|(?:\d+\.?\d*|\.\d+)(?:[eE][-+]?\d+)?/y;
const SIGN = /\.\.\.|\.\.|==|~=|<=|>=|[-+*/%^#<>=(){}[\];:,.]/y;
const QUOTED = /(["'])((?:\\[\s\S]|(?!\1)[^\\\n])*)\1/y;

const escapes: Readonly<Record<string, string>> = {
  a: '\x07',
  b: '\b',
  f: '\f',
  n: '\n',
  r: '\r',
  t: '\t',
  v: '\v',
};

export class Tokens {
  private readonly source: string;
  private at = 0;
  private line = 1;
  /** The number of tokens consumed so far. */
  count = 0;
  /** The lookahead token, which has not been consumed yet. */
  next: Token;

  constructor(source: string) {
    this.source = source;
    this.next = this.read();
  }

  take(): Token {
    const token = this.next;
    this.count++;
    this.next = this.read();
    return token;
  }

  /** @throws {LuaError} */
  fail(problem: string): never {
    const { line, text, kind } = this.next;
    throw new LuaError(`user_script:${line}: ${problem} near '${kind === 'end' ? '<eof>' : text}'`);
  }

  private match(pattern: RegExp): RegExpExecArray | null {
    pattern.lastIndex = this.at;
    const found = pattern.exec(this.source);
    if (found === null) return null;
    this.at = pattern.lastIndex;
    this.line += found[0].split('\n').length - 1;
    return found;
  }

  private read(): Token {
    while (this.match(SPACE) !== null || this.skipComment());
    const { line } = this;
    const token = (kind: Token['kind'], text: string): Token => ({ kind, text, line });
    if (this.at >= this.source.length) return token('end', '');
    const name = this.match(NAME)?.[0];
    if (name !== undefined) return token(keywords.has(name) ? 'keyword' : 'name', name);
    const number = this.match(NUMBER)?.[0];
    if (number !== undefined) {
      if (this.match(NAME) === null) return token('number', number);
      throw new LuaError(`user_script:${line}: malformed number near '${number}'`);
    }
    const quoted = this.match(QUOTED);
    if (quoted !== null) return token('text', unescapeText(quoted[2]!, line));
    const long = this.readLong();
    if (long !== null) return token('text', long);
    const sign = this.match(SIGN)?.[0];
    if (sign !== undefined) return token('sign', sign);
    throw new LuaError(`user_script:${line}: unexpected symbol near '${this.source[this.at]}'`);
  }

  private skipComment(): boolean {
    if (!this.source.startsWith('--', this.at)) return false;
    this.at += 2;
    if (this.readLong() !== null) return true;
    this.at -= 2;
    return this.match(COMMENT) !== null;
  }

  /** Reads a long string such as `[==[…]==]`. Returns `null` if none starts here. */
  private readLong(): string | null {
    const { line } = this;
    const opening = this.match(LONG);
    if (opening === null) return null;
    const closing = `]${opening[1]}]`;
    const end = this.source.indexOf(closing, this.at);
    if (end < 0) throw new LuaError(`user_script:${line}: unfinished long string near '<eof>'`);
    const text = this.source.slice(this.at, end);
    this.at = end + closing.length;
    this.line += text.split('\n').length - 1;
    return text.replace(/\r\n?|\n\r/g, '\n').replace(/^\n/, '');
  }
}

function unescapeText(text: string, line: number): string {
  return text.replace(/\\(\d{1,3}|\r\n|[\s\S])/g, (_, escaped: string) => {
    if (!/^\d/.test(escaped)) return escapes[escaped] ?? (escaped === '\r\n' ? '\n' : escaped);
    if (Number(escaped) <= 255) return String.fromCharCode(Number(escaped));
    throw new LuaError(`user_script:${line}: escape sequence too large near '${escaped}'`);
  });
}
