/**
 * Reads requests of Redis's protocol from bytes as they come: arrays of byte strings, which clients
 * send, and lines of text, which people type.
 *
 * Invariants:
 * 1. How the bytes are cut into chunks makes no difference.
 * 2. It holds at most one incomplete request, of limited size, beside what was pushed last.
 */

/** The name of a command, and its arguments. It is never empty. */
export type Request = readonly Buffer[];

/** The client does not speak the protocol. Nothing after this can be understood. */
export class ProtocolError extends Error {
  override readonly name = 'ProtocolError';
}

/** Bytes of a line: of an inline request, or of the length of what follows. Redis has the same limit. */
const LINE_BYTES_MAX = 64 * 1024;

/** The memory that an argument takes beside its bytes. It is counted, so that empty ones have a limit too. */
const ARGUMENT_OVERHEAD_BYTES = 128;

export function sizeOfRequest(request: Request): number {
  let bytes = request.length * ARGUMENT_OVERHEAD_BYTES;
  for (const argument of request) bytes += argument.length;
  return bytes;
}

const ARGUMENT_COUNT_MAX = 1024 * 1024;

/** The most digits of a length. */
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
  /** Bytes that must be there before it is worth looking at them again. */
  private neededBytes = 1;
  /** Where reading goes on in the first chunk. */
  private offset = 0;
  /** The request that has begun. */
  private args: Buffer[] = [];
  private argsBytes = 0;
  /** Arguments that it still lacks; 0 between two requests. */
  private missingCount = 0;
  /** Bytes of the next argument; -1 if its length was not read yet. */
  private argumentBytes = -1;

  constructor(requestBytesMax: number) {
    this.requestBytesMax = requestBytesMax;
  }

  /** Bytes in memory that no complete request has taken. */
  get heldBytes(): number {
    return this.chunksBytes - this.offset + this.argsBytes;
  }

  /** Drops what it holds. Nothing may follow. */
  clear(): void {
    this.chunks = [];
    this.args = [];
    this.chunksBytes = 0;
    this.offset = 0;
    this.argsBytes = 0;
  }

  /** Takes bytes, which must not change afterwards. */
  push(chunk: Buffer): void {
    this.chunks.push(chunk);
    this.chunksBytes += chunk.length;
  }

  /**
   * Returns the next request; `null` if it is not complete yet.
   *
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

  /** Reads the length of an array, or an inline request. */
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
    // A line ends after each argument. Redis does not look at these two bytes either.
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
   * Joins the chunks, and finds the end of the line that begins at {@link offset}.
   *
   * @returns -1 if the line is not complete
   */
  private findLineEnd(problem: string): number {
    const buffer = this.joined();
    const end = buffer.indexOf(NEW_LINE, this.offset);
    const length = (end < 0 ? buffer.length : end) - this.offset;
    if (length > LINE_BYTES_MAX) throw new ProtocolError(problem);
    if (end < 0) this.neededBytes = length + 1;
    return end;
  }

  /** Drops the first chunk up to this position, once that was read. */
  private skipTo(offset: number): void {
    this.offset = offset;
    this.neededBytes = 1;
    if (offset < this.chunks[0]!.length) return;
    this.chunks = [];
    this.chunksBytes = 0;
    this.offset = 0;
  }

  /** All bytes in one buffer. Only what was not read yet is copied. */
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

/** The number in a line after its first character; `null` if there is none. */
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

/** A word of an inline request, which may end with a part in quotes, and the space after it. */
const WORD = /([^\s\0"']*)(?:"((?:[^"\\]|\\.)*)"|'((?:[^'\\]|\\'|\\(?!'))*)')?(?:[\s\0]+|$)/sy;
const ESCAPE = /\\(?:x([0-9a-f]{2})|(.))/gis;

/**
 * Splits a line into its words; none if it is empty.
 *
 * @throws {ProtocolError} if quotes are not closed, or a letter follows them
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
