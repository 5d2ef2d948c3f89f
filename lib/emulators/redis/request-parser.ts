/**
 * An incremental parser for RESP requests. It accepts arrays of bulk strings, which clients send,
 * and inline commands, which people type.
 *
 * Invariants:
 * 1. The result does not depend on how the input is split into chunks.
 * 2. Apart from the last chunk, the parser buffers at most one incomplete request of limited size.
 */

/** A command name followed by its arguments. The array is never empty. */
export type Request = readonly Buffer[];

/** Thrown for input that is not valid RESP. The rest of the connection cannot be parsed. */
export class ProtocolError extends Error {
  override readonly name = 'ProtocolError';
}

/** The maximum size of an inline command or a length line, which is the same as in Redis. */
const LINE_BYTES_MAX = 64 * 1024;

/**
 * The estimated memory overhead of an argument. Counting it also limits the number of empty
 * arguments.
 */
const ARGUMENT_OVERHEAD_BYTES = 128;

export function sizeOfRequest(request: Request): number {
  let bytes = request.length * ARGUMENT_OVERHEAD_BYTES;
  for (const argument of request) bytes += argument.length;
  return bytes;
}

const ARGUMENT_COUNT_MAX = 1024 * 1024;

/** The maximum number of digits in a length. */
const DIGIT_COUNT_MAX = 10;

const NEW_LINE = 10;
const RETURN = 13;
const DOLLAR = 36;
const MINUS = 45;
const ZERO = 48;
const ASTERISK = 42;
const EMPTY = Buffer.alloc(0);

export class RequestParser {
  private readonly requestBytesMax: number;
  private chunks: Buffer[] = [];
  private chunksBytes = 0;
  /** The number of unread bytes that must be buffered before parsing can make progress. */
  private neededBytes = 1;
  /** The read position in the first chunk. */
  private offset = 0;
  /** The arguments of the current request that have been parsed so far. */
  private args: Buffer[] = [];
  private argsBytes = 0;
  /** The number of arguments that the current request still needs, or 0 between requests. */
  private missingCount = 0;
  /** The size of the next argument, or -1 if its length has not been parsed yet. */
  private argumentBytes = -1;

  constructor(requestBytesMax: number) {
    this.requestBytesMax = requestBytesMax;
  }

  /** The buffered bytes that do not belong to a complete request yet. */
  get heldBytes(): number {
    return this.chunksBytes - this.offset + this.argsBytes;
  }

  /** Drops all buffered data. The parser must not be used afterward. */
  clear(): void {
    this.chunks = [];
    this.args = [];
    this.chunksBytes = 0;
    this.offset = 0;
    this.argsBytes = 0;
  }

  /** Appends a chunk of input. It is not copied, so the caller must not modify it. */
  push(chunk: Buffer): void {
    this.chunks.push(chunk);
    this.chunksBytes += chunk.length;
  }

  /**
   * Returns the next request, or `null` if it is still incomplete.
   * @throws {ProtocolError}
   */
  next(): Request | null {
    while (this.chunksBytes - this.offset >= this.neededBytes) {
      const isRead = this.missingCount === 0 ? this.readStart() : this.readArgument();
      if (!isRead) return null;
      if (this.missingCount > 0 || this.args.length === 0) continue;
      const request = this.args;
      this.args = [];
      this.argsBytes = 0;
      return request;
    }
    return null;
  }

  /** Parses an array header or an inline command. Returns false if more input is needed. */
  private readStart(): boolean {
    const end = this.findLineEnd('too big inline request');
    if (end < 0) return false;
    const buffer = this.chunks[0]!;
    const start = this.offset;
    if (buffer[start] === ASTERISK) {
      const count = lengthIn(buffer, start, end);
      if (count === null || count > ARGUMENT_COUNT_MAX) {
        throw new ProtocolError('invalid multibulk length');
      }
      this.missingCount = Math.max(count, 0);
    } else this.args = readInlineRequest(buffer.subarray(start, end));
    this.skipTo(end + 1);
    return true;
  }

  private readArgument(): boolean {
    if (this.argumentBytes < 0) {
      const end = this.findLineEnd('too big bulk count string');
      if (end < 0) return false;
      const buffer = this.chunks[0]!;
      const start = this.offset;
      if (buffer[start] !== DOLLAR) {
        const isEmpty = buffer[start] === RETURN || start === end;
        const found = isEmpty ? ' ' : String.fromCharCode(buffer[start]!);
        throw new ProtocolError(`expected '$', got '${found}'`);
      }
      const length = lengthIn(buffer, start, end);
      if (length === null || length < 0) throw new ProtocolError('invalid bulk length');
      this.argsBytes += ARGUMENT_OVERHEAD_BYTES;
      if (this.argsBytes + length > this.requestBytesMax) {
        throw new ProtocolError(
          `the request exceeds the limit of ${this.requestBytesMax} bytes, counting ${ARGUMENT_OVERHEAD_BYTES} extra bytes per argument. Split it into smaller requests`,
        );
      }
      this.argumentBytes = length;
      this.skipTo(end + 1);
    }
    // Each argument is followed by CRLF. Like Redis, the parser skips these two bytes without
    // checking them.
    const neededBytes = this.argumentBytes + 2;
    if (this.chunksBytes - this.offset < neededBytes) {
      this.neededBytes = neededBytes;
      return false;
    }
    const buffer = this.joined();
    const end = this.offset + this.argumentBytes;
    this.args.push(buffer.subarray(this.offset, end));
    this.skipTo(end + 2);
    this.argsBytes += this.argumentBytes;
    this.argumentBytes = -1;
    this.missingCount--;
    return true;
  }

  /**
   * Concatenates the chunks, and returns the end of the line that starts at {@link offset}, or -1
   * if it is incomplete.
   */
  private findLineEnd(problem: string): number {
    const buffer = this.joined();
    const end = buffer.indexOf(NEW_LINE, this.offset);
    const length = (end < 0 ? buffer.length : end) - this.offset;
    if (length > LINE_BYTES_MAX) throw new ProtocolError(problem);
    if (end < 0) this.neededBytes = length + 1;
    return end;
  }

  /** Advances the read position, and releases the chunk once it is fully consumed. */
  private skipTo(offset: number): void {
    this.offset = offset;
    this.neededBytes = 1;
    if (offset < this.chunks[0]!.length) return;
    this.chunks = [];
    this.chunksBytes = 0;
    this.offset = 0;
  }

  /** Returns the buffered input as one buffer. Only unread bytes are copied. */
  private joined(): Buffer {
    if (this.chunks.length > 1) {
      const first = this.chunks[0]!;
      this.chunks[0] = first.subarray(this.offset);
      this.chunks = [Buffer.concat(this.chunks)];
      this.chunksBytes -= this.offset;
      this.offset = 0;
    }
    return this.chunks[0] ?? EMPTY;
  }
}

/** Parses the number after a line's type character. Returns `null` if it is invalid. */
function lengthIn(buffer: Buffer, start: number, lineEnd: number): number | null {
  const end = buffer[lineEnd - 1] === RETURN ? lineEnd - 1 : lineEnd;
  const isNegative = buffer[start + 1] === MINUS;
  const first = start + (isNegative ? 2 : 1);
  if (end <= first || end > first + DIGIT_COUNT_MAX) return null;
  let value = 0;
  for (let index = first; index < end; index++) {
    const digit = buffer[index]! - ZERO;
    if (digit < 0 || digit > 9) return null;
    value = value * 10 + digit;
  }
  return isNegative ? -value : value;
}

const escapes: Readonly<Record<string, string>> = { n: '\n', r: '\r', t: '\t', b: '\b', a: '\x07' };

/**
 * Matches one word of an inline command, with an optional quoted suffix and the whitespace after
 * it.
 */
const WORD = /([^\s\0"']*)(?:"((?:[^"\\]|\\.)*)"|'((?:[^'\\]|\\'|\\(?!'))*)')?(?:[\s\0]+|$)/sy;
const ESCAPE = /\\(?:x([0-9a-f]{2})|(.))/gis;

/**
 * Splits an inline command into its words. An empty line has none.
 * @throws {ProtocolError} if a quote is unterminated, or is not followed by whitespace
 */
function readInlineRequest(line: Buffer): Buffer[] {
  const text = line.toString('latin1').replace(/^[\s\0]+/, '');
  const words: Buffer[] = [];
  for (WORD.lastIndex = 0; WORD.lastIndex < text.length; ) {
    const found = WORD.exec(text);
    if (found === null) throw new ProtocolError('unbalanced quotes in request');
    const [, plain, escaped = '', quoted = ''] = found;
    const unescaped = escaped.replace(ESCAPE, (_, hex: string | undefined, letter: string) =>
      hex === undefined ? (escapes[letter] ?? letter) : String.fromCharCode(Number(`0x${hex}`)),
    );
    words.push(Buffer.from(plain + unescaped + quoted.replaceAll("\\'", "'"), 'latin1'));
  }
  return words;
}
