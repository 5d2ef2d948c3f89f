/**
 * Reads the text files and pipes that users give to commands: packed with gzip or not, in UTF-8 or UTF-16, with any line
 * ends.
 *
 * Invariants:
 * 1. The bytes of a file decide what it is, not its name. A file of another kind is refused before a command uses it.
 * 2. Lines are given out as UTF-8. Bytes that were not valid text stay invalid, so that commands can refuse them.
 * 3. Memory holds one chunk and one line, and no line is longer than its limit.
 */
import { isUtf8 } from 'node:buffer';
import { fstatSync } from 'node:fs';
import { type FileHandle, open } from 'node:fs/promises';
import { pipeline, Readable } from 'node:stream';
import { createGunzip } from 'node:zlib';
import { codeOf } from '../../core/errors.ts';
import { InputError, inputErrorOf } from '../../terminal/exit.ts';
import { type Encoding, KIND_BYTES_MIN, kindOf, type Remedy } from './file-kind.ts';

/** The text that a command expects. */
export interface TextForm {
  /** The name of the text in messages, such as `the file`. */
  readonly what: string;
  /** The advice about another kind of file, as a sentence such as `Save it as CSV.` */
  readonly remedy: string;
  /** The longest line, in bytes, with its end. */
  readonly lineBytesMax: number;
}

export interface TextInput {
  /** The size of the file in bytes, packed if it is packed. `null`: it is a pipe. */
  readonly size: number | null;
  /** How many of these bytes were read. */
  readonly bytesRead: number;
  /**
   * The lines with their ends, in batches. Can be read only once. {@link textOf} converts a line to text.
   *
   * @throws {InputError} if the file cannot be read, is cut off, or has a line that is too long
   */
  readonly lines: AsyncIterable<readonly Buffer[]>;
  /** Closes the file or pipe. A program that still writes to the pipe gets an error. */
  close(): void;
}

type Chunks = AsyncIterable<Buffer>;

/** Files are read and unpacked in chunks of this size. */
const CHUNK_BYTES = 256 * 1024;

const LF = 0x0a;
const CR = 0x0d;

/** Replaces invalid characters of UTF-16. It is invalid in UTF-8 too, so the line stays invalid. */
const NO_TEXT = Buffer.of(0xff);

const BYTE_ORDER_MARK = '\ufeff';

/** Some programs write several carriage returns before a line feed. More than this many are taken for empty lines. */
const RETURNS_MAX = 8;

/**
 * Opens a file or stdin, and finds out what it is.
 *
 * @param file `undefined`: stdin.
 * @throws {InputError} if it cannot be read or is not text
 */
export async function openText(file: string | undefined, form: TextForm): Promise<TextInput> {
  const handle = file === undefined ? null : await openFile(file, form.what);
  const source = handle?.createReadStream({ highWaterMark: CHUNK_BYTES }) ?? process.stdin;
  const name = file ?? 'stdin';
  // Must come first: a short file is closed as soon as it has been read.
  const size = sizeOf(handle?.fd ?? process.stdin.fd);
  try {
    const chunks = await decode(readChunks(source, name), name, form);
    return {
      size,
      get bytesRead() {
        return source.bytesRead;
      },
      lines: splitLines(chunks, name, form.lineBytesMax),
      close: () => void source.destroy(),
    };
  } catch (error) {
    source.destroy();
    throw error;
  }
}

/**
 * Reads a small file as a whole. Lines end with a line feed, and U+FFFD stands for invalid bytes.
 *
 * @throws {InputError} if it cannot be read, is not text, or has more than `bytesMax` bytes
 */
export async function readText(file: string, form: TextForm, bytesMax: number): Promise<string> {
  const input = await openText(file, form);
  try {
    const texts: string[] = [];
    let size = 0;
    for await (const lines of input.lines) {
      for (const line of lines) {
        size += line.length;
        texts.push(textOf(line));
      }
      if (size > bytesMax) {
        throw new InputError(
          `${file} is larger than the limit of ${megabytes(bytesMax)}. Check that it is the right file.`,
        );
      }
    }
    return texts.join('\n');
  } finally {
    input.close();
  }
}

/** Converts a line to text, without its end. U+FFFD stands for invalid bytes. */
export function textOf(line: Buffer): string {
  let end = line.length;
  while (end > 0 && (line[end - 1] === LF || line[end - 1] === CR)) end -= 1;
  const text = line.toString('utf8', 0, end).replaceAll('\0', '\ufffd');
  // A file that was joined from several has byte order marks in its middle.
  return text.startsWith(BYTE_ORDER_MARK) ? text.slice(1) : text;
}

/** Explains why a line is not valid text, in words that follow `Line 7`. `null`: it is valid. */
export function textProblemOf(line: Buffer): string | null {
  if (!isUtf8(line)) return 'is not valid UTF-8. Save the file as UTF-8';
  return line.includes(0) ? 'contains a NUL byte. Check that the file is a text file' : null;
}

async function openFile(file: string, what: string): Promise<FileHandle> {
  try {
    const handle = await open(file);
    if (!(await handle.stat()).isDirectory()) return handle;
    await handle.close();
    throw new Error(`${file} is a directory`);
  } catch (error) {
    throw inputErrorOf(`Cannot read ${what}`, error, 'Check the path and its permissions.');
  }
}

function sizeOf(fd: number): number | null {
  const stats = fstatSync(fd);
  return stats.isFile() ? stats.size : null;
}

async function* readChunks(source: Chunks, name: string): AsyncGenerator<Buffer> {
  try {
    yield* source;
  } catch (error) {
    throw inputErrorOf(
      `Reading ${name} stopped before the end of the input`,
      error,
      'Check that the file or pipe is still readable, then run the command again.',
    );
  }
}

/** Unpacks a file if it is packed, and converts it to UTF-8. */
async function decode(source: Chunks, name: string, form: TextForm): Promise<Chunks> {
  const { head, chunks } = await peek(source);
  const kind = kindOf(head, name);
  if (kind.type === 'other') throw refusal(name, kind.what, kind.remedy, form);
  if (kind.type === 'text') return toUtf8(chunks, kind.encoding);
  const unpacked = await peek(unpack(chunks, name));
  const packed = kindOf(unpacked.head, name.replace(/\.gz$/i, ''));
  if (packed.type === 'gzip') throw refusal(name, 'gzipped twice', 'unpack', form);
  if (packed.type === 'other') throw refusal(name, packed.what, packed.remedy, form);
  return toUtf8(unpacked.chunks, packed.encoding);
}

function refusal(name: string, what: string, remedy: Remedy, form: TextForm): InputError {
  const say =
    remedy === 'save'
      ? form.remedy
      : remedy === 'unpack'
        ? `${what.endsWith('archive') ? 'Extract' : 'Decompress'} it first.`
        : remedy.say;
  return new InputError(`${name} is ${what}. ${say}`);
}

/**
 * Reads the first bytes, and returns them together with a stream of all bytes. It waits for no more than it needs: the
 * program at the other end of a pipe may be waiting for an answer.
 */
async function peek(source: Chunks): Promise<{ head: Buffer; chunks: Chunks }> {
  const iterator = source[Symbol.asyncIterator]();
  let head: Buffer = Buffer.alloc(0);
  while (head.length < KIND_BYTES_MIN) {
    const { value, done } = await iterator.next();
    if (done === true) break;
    head = Buffer.concat([head, value]);
  }
  const first = head;
  const all = async function* () {
    yield first;
    yield* { [Symbol.asyncIterator]: () => iterator };
  };
  return { head, chunks: all() };
}

async function* unpack(chunks: Chunks, name: string): AsyncGenerator<Buffer> {
  const gunzip = createGunzip({ chunkSize: CHUNK_BYTES });
  // The pipeline passes errors of both streams on to `gunzip`, which is read below.
  pipeline(Readable.from(chunks), gunzip, () => {});
  try {
    yield* gunzip;
  } catch (error) {
    const cause = codeOf(error) === 'Z_BUF_ERROR' ? 'the gzip data is truncated' : error;
    throw inputErrorOf(`Cannot decompress ${name}`, cause, 'Copy or download the file again.');
  }
}

async function* toUtf8(chunks: Chunks, encoding: Encoding): AsyncGenerator<Buffer> {
  if (encoding === 'utf-8') {
    yield* chunks;
    return;
  }
  let rest: Buffer = Buffer.alloc(0);
  for await (const chunk of chunks) {
    const bytes = Buffer.concat([rest, chunk]);
    let length = bytes.length - (bytes.length % 2);
    // Do not separate the two units of a surrogate pair.
    const lastUnit = length - (encoding === 'utf-16le' ? 1 : 2);
    if (lastUnit >= 0 && (bytes[lastUnit]! & 0xfc) === 0xd8) length -= 2;
    rest = bytes.subarray(length);
    yield utf8Of(bytes.subarray(0, length), encoding);
  }
  if (rest.length > 0) yield NO_TEXT;
}

/** Converts UTF-16 to UTF-8. @param bytes An even number of bytes. They may be changed. */
function utf8Of(bytes: Buffer, encoding: Encoding): Buffer {
  const text = (encoding === 'utf-16be' ? bytes.swap16() : bytes).toString('utf16le');
  if (text.isWellFormed()) return Buffer.from(text);
  const parts = text.split(/\p{Surrogate}/u);
  return Buffer.concat(parts.flatMap((part) => [Buffer.from(part), NO_TEXT]).slice(0, -1));
}

function megabytes(bytes: number): string {
  return `${bytes / 2 ** 20} MiB`;
}

async function* splitLines(
  chunks: Chunks,
  name: string,
  lineBytesMax: number,
): AsyncGenerator<readonly Buffer[]> {
  let lineEnd: number | null = null;
  let lineCount = 0;
  let pieces: Buffer[] = [];
  let length = 0;
  for await (let chunk of chunks) {
    const lines: Buffer[] = [];
    if (lineEnd === null) {
      // The text so far ended with a return. Join the pieces to see what follows it; no line was given out yet.
      if (pieces.at(-1)?.at(-1) === CR) {
        [chunk, pieces, length] = [Buffer.concat([...pieces, chunk]), [], 0];
      }
      lineEnd = findLineEnd(chunk);
    }
    let start = 0;
    while (lineEnd !== null) {
      const end = chunk.indexOf(lineEnd, start);
      if (end < 0) break;
      const line = chunk.subarray(start, end + 1);
      lines.push(pieces.length === 0 ? line : Buffer.concat([...pieces, line]));
      [pieces, length, start] = [[], 0, end + 1];
    }
    lineCount += lines.length;
    if (start < chunk.length) pieces.push(chunk.subarray(start));
    length += chunk.length - start;
    if (length > lineBytesMax) {
      throw new InputError(
        `Line ${lineCount + 1} of ${name} is longer than the limit of ${megabytes(lineBytesMax)}. Check that it is the right file, and that it has line breaks.`,
      );
    }
    if (lines.length > 0) yield lines;
  }
  if (length > 0) yield [Buffer.concat(pieces)];
}

/**
 * Finds the last byte of the line ends, from the beginning of a text. The first line end decides, because others may
 * stand within fields. Several returns before a line feed count as one end: two programs have converted it.
 *
 * @returns `null` if the text is too short to decide
 */
function findLineEnd(text: Buffer): number | null {
  const feed = text.indexOf(LF);
  const first = text.indexOf(CR);
  if (first < 0 || (feed >= 0 && feed < first)) return feed < 0 ? null : LF;
  let next = first;
  while (text[next] === CR) next += 1;
  if (next === text.length && next - first <= RETURNS_MAX) return null;
  return text[next] === LF ? LF : CR;
}
