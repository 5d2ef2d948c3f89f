/**
 * Reads the words of a REPL command. Whitespace separates words. Double quotes enclose a JSON string,
 * and single quotes enclose literal text. A quote has this meaning only at the start of a word.
 */
import { shorten } from '../core/base/check.ts';
import { InputError } from './exit.ts';
import { lineOfArguments } from './shell-arguments.ts';

export interface Word {
  /** The word without its quotes. */
  readonly text: string;
  /** The word as it was typed if it has quotes, or else `null`. */
  readonly quoted: string | null;
}

/** The arguments of a command that have not been read yet. */
export interface WordReader {
  readonly isAtEnd: boolean;
  readonly isAtComment: boolean;
  /** True if the next word is unquoted and the one after it starts with `#`, as in `order #7`. */
  readonly continuesWithHash: boolean;
  /** @throws {InputError} if the word's quotes or escapes are invalid */
  next(): Word;
  /** Reads everything that remains, without interpreting quotes or comments. */
  restAsText(): string;
  /** Reads everything that remains as the line of another command. */
  restAsLine(): string;
  /** Reads a path. In a typed line, it may contain spaces even without quotes. */
  path(): string;
}

/** Reads a line that was typed or is part of a script. */
export class LineReader implements WordReader {
  private rest: string;

  constructor(text: string) {
    this.rest = text.trim();
  }

  get isAtEnd(): boolean {
    return this.rest === '';
  }

  get isAtComment(): boolean {
    return this.rest.startsWith('#');
  }

  get continuesWithHash(): boolean {
    return !isQuoted(this.rest) && /^\S+\s+#/.test(this.rest);
  }

  next(): Word {
    const { rest } = this;
    if (!isQuoted(rest)) return { text: this.take(rest.search(/\s|$/)), quoted: null };
    const quoted = this.take(quotedLength(rest));
    return { text: unquote(quoted), quoted };
  }

  restAsText(): string {
    return this.take(this.rest.length);
  }

  restAsLine(): string {
    return this.restAsText();
  }

  path(): string {
    const { rest } = this;
    // A word that looks like a flag or a setting is left unread, so that the parser rejects it.
    return isQuoted(rest) ? this.next().text : this.take(rest.search(/\s(?:--|\w+=)|$/)).trimEnd();
  }

  private take(length: number): string {
    const taken = this.rest.slice(0, length);
    this.rest = this.rest.slice(length).trimStart();
    return taken;
  }
}

/** Reads arguments whose quotes and comments a shell has already removed. */
export class ArgumentReader implements WordReader {
  readonly isAtComment: boolean = false;
  readonly continuesWithHash: boolean = false;
  private readonly rest: string[];

  constructor(args: readonly string[]) {
    this.rest = [...args];
  }

  get isAtEnd(): boolean {
    return this.rest.length === 0;
  }

  next(): Word {
    return { text: this.rest.shift()!, quoted: null };
  }

  restAsText(): string {
    return this.rest.splice(0).join(' ');
  }

  restAsLine(): string {
    return lineOfArguments(this.rest.splice(0));
  }

  path(): string {
    return this.next().text;
  }
}

function isQuoted(text: string): boolean {
  return text.startsWith('"') || text.startsWith("'");
}

/** Returns the length of the quoted word at the start of a text, including its quotes. */
function quotedLength(text: string): number {
  const quote = text[0];
  let end = 1;
  while (end < text.length && text[end] !== quote)
    end += quote === '"' && text[end] === '\\' ? 2 : 1;
  if (end < text.length && !/\S/.test(text.charAt(end + 1))) return end + 1;
  throw new InputError(
    `Invalid quotes in \`${shorten(text)}\`. An argument that starts with a quote must end with the same quote.`,
  );
}

function unquote(word: string): string {
  if (word.startsWith("'")) return word.slice(1, -1);
  try {
    return JSON.parse(word) as string;
  } catch {
    throw new InputError(
      `${shorten(word)} is not a valid JSON string. Fix its escapes, or use single quotes to pass it literally.`,
    );
  }
}
