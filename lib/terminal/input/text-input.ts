/**
 * Reads the text files and pipes that users pass to commands, as a stream of lines. The input can
 * be compressed with gzip or zstd, can be UTF-8 or UTF-16, and can have any line endings.
 *
 * Invariants:
 * 1. A file's type is detected from its content, not its name. A file that is not text is rejected
 *    before a command uses it.
 * 2. Lines are returned as UTF-8. Invalid input stays invalid after conversion, so that commands
 *    can reject it.
 * 3. Memory use is bounded by one chunk and one line, and the length of a line is limited.
 */

import { isUtf8 } from 'node:buffer';
import { fstatSync } from 'node:fs';
import { type FileHandle, open } from 'node:fs/promises';
import { pipeline, Readable } from 'node:stream';
import { createGunzip, createZstdDecompress } from 'node:zlib';
import { codeOf } from '../../core/errors.ts';
import { InputError, inputErrorOf } from '../exit.ts';
import {
  type Compression,
  type Encoding,
  KIND_BYTES_MIN,
  kindOf,
  type Remedy,
} from './file-kind.ts';
import { JsonArraySplitter, startsObjectArray } from './json-array.ts';
import { splitZstdFrames } from './zstd-frames.ts';

/** Describes the input that a command expects, for error messages and size limits. */
export interface TextFormat {
  /** The name of the input in error messages, such as `the file`. */
  readonly what: string;
  /** The advice for a file of the wrong type, as a sentence such as `Save it as CSV.` */
  readonly advice: string;
  /** The maximum length of a line in bytes, including its line ending. */
  readonly lineBytesMax: number;
  /** True if the input may be a JSON array of objects, whose elements then count as its lines. */
  readonly acceptsArray?: boolean;
}

export interface TextInput {
  /** The word for one of {@link lines} in error messages. */
  readonly unit: 'Line' | 'Element';
  /** The size of the file in bytes before any decompression, or `null` for a pipe. */
  readonly size: number | null;
  /** The number of bytes read so far, before any decompression. */
  readonly bytesRead: number;
  /**
   * The lines with their line endings, in batches. They can be iterated only once, and
   * {@link textOf} converts a line to a string.
   * @throws {InputError} if the file cannot be read, is truncated, or has a line that is too long
   */
  readonly lines: AsyncIterable<readonly Buffer[]>;
  /** Closes the file or pipe. A process that is still writing to the pipe gets an error. */
  close(): void;
}

type Chunks = AsyncIterable<Buffer>;

/** Files are read and decompressed in chunks of this size. */
const CHUNK_BYTES = 256 * 1024;

/** The maximum number of lines in a file that is read into one string. */
const LINE_COUNT_MAX = 2_000_000;

const LF = 0x0a;
const CR = 0x0d;

/**
 * The byte that replaces invalid UTF-16 code units. It is invalid in UTF-8 too, so the line stays
 * invalid.
 */
const NO_TEXT = Buffer.of(0xff);

const BYTE_ORDER_MARK = '\ufeff';

/**
 * Some programs write several carriage returns before a line feed. If the input so far ends with at
 * most this many carriage returns, line ending detection therefore waits for more input. If it ends
 * with more, they are treated as empty lines.
 */
const RETURNS_MAX = 8;

/**
 * Opens a file or stdin, and detects its compression and encoding.
 * @param file The path of the file, or `undefined` for stdin.
 * @throws {InputError} if the input cannot be read or is not text
 */
export async function openText(file: string | undefined, form: TextFormat): Promise<TextInput> {
  const handle = file === undefined ? null : await openFile(file, form.what);
  const source = handle?.createReadStream({ highWaterMark: CHUNK_BYTES }) ?? process.stdin;
  const name = file ?? 'stdin';
  // The size is read first, because the stream closes a short file as soon as it has read it.
  const size = sizeOf(handle?.fd ?? process.stdin.fd);
  try {
    const text = await decode(readChunks(source, name), name, form);
    const { isArray, chunks } = form.acceptsArray
      ? await detectArray(text)
      : { isArray: false, chunks: text };
    return {
      unit: isArray ? 'Element' : 'Line',
      size,
      get bytesRead() {
        return source.bytesRead;
      },
      lines: (isArray ? splitArray : splitLines)(chunks, name, form.lineBytesMax),
      close: () => void source.destroy(),
    };
  } catch (error) {
    source.destroy();
    throw error;
  }
}

/**
 * Reads a small file into one string. Lines are joined by line feeds, and invalid bytes become
 * U+FFFD.
 * @throws {InputError} if the file cannot be read, is not text, or has more than `bytesMax` bytes
 */
export async function readText(file: string, form: TextFormat, bytesMax: number): Promise<string> {
  const input = await openText(file, form);
  try {
    const texts: string[] = [];
    let size = 0;
    let lineCount = 0;
    for await (const lines of input.lines) {
      for (const line of lines) size += line.length;
      lineCount += lines.length;
      if (lineCount > LINE_COUNT_MAX) {
        throw new InputError(
          `${file} has more than ${LINE_COUNT_MAX} lines. Check that it is the right file.`,
        );
      }
      if (size > bytesMax) {
        throw new InputError(
          `${file} is larger than the limit of ${megabytes(bytesMax)}. Check that it is the right file.`,
        );
      }
      texts.push(lines.map(textOf).join('\n'));
    }
    return texts.join('\n');
  } finally {
    input.close();
  }
}

/** Converts a line to a string without its line ending. Invalid bytes become U+FFFD. */
export function textOf(line: Buffer): string {
  let end = line.length;
  while (end > 0 && (line[end - 1] === LF || line[end - 1] === CR)) end -= 1;
  // Replacing NUL bytes in the string would take dozens of bytes of heap for each of them.
  const bytes = line.includes(0) ? (line.map((byte) => byte || NO_TEXT[0]!) as Buffer) : line;
  const text = bytes.toString('utf8', 0, end);
  // A file that was concatenated from several files can have a byte order mark at the start of any
  // line.
  return text.startsWith(BYTE_ORDER_MARK) ? text.slice(1) : text;
}

/**
 * Returns the reason why a line is not valid text, worded to follow `Line 7`, or `null` if it is
 * valid.
 */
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

/** Decompresses the input if it is compressed, and converts it to UTF-8. */
async function decode(source: Chunks, name: string, form: TextFormat): Promise<Chunks> {
  const { head, chunks } = await peek(source);
  const kind = kindOf(head, name);
  if (kind.type === 'other') throw refusal(name, kind.what, kind.advice, form);
  if (kind.type === 'text') return toUtf8(chunks, kind.encoding);
  const unpacked = await peek(unpack(chunks, name, kind.type));
  const packed = kindOf(unpacked.head, name.replace(/\.(?:gz|zst)$/i, ''));
  if (packed.type === 'other') throw refusal(name, packed.what, packed.advice, form);
  if (packed.type !== 'text') throw refusal(name, 'compressed twice', 'unpack', form);
  return toUtf8(unpacked.chunks, packed.encoding);
}

function refusal(name: string, what: string, advice: Remedy, form: TextFormat): InputError {
  const say =
    advice === 'save'
      ? form.advice
      : advice === 'unpack'
        ? `${what.endsWith('archive') ? 'Extract' : 'Decompress'} it first.`
        : advice.say;
  return new InputError(`${name} is ${what}. ${say}`);
}

/**
 * Reads the first bytes of a stream, and returns them together with the complete stream. It waits
 * for as few bytes as possible, because the writer of a pipe may be waiting for a response.
 */
async function peek(
  source: Chunks,
  isEnough = (head: Buffer): boolean => head.length >= KIND_BYTES_MIN,
): Promise<{ head: Buffer; chunks: Chunks }> {
  const iterator = source[Symbol.asyncIterator]();
  let head: Buffer = Buffer.alloc(0);
  while (!isEnough(head)) {
    const { value, done } = await iterator.next();
    if (done === true) break;
    head = Buffer.concat([head, value]);
  }
  return { head, chunks: prepend(head, iterator) };
}

async function* prepend(first: Buffer, rest: AsyncIterator<Buffer>): AsyncGenerator<Buffer> {
  yield first;
  yield* { [Symbol.asyncIterator]: () => rest };
}

async function* unpack(chunks: Chunks, name: string, type: Compression): AsyncGenerator<Buffer> {
  const output = (type === 'gzip' ? createGunzip : createZstdDecompress)({
    chunkSize: CHUNK_BYTES,
  });
  // The pipeline passes errors of both streams on to `output`, which is read below.
  pipeline(Readable.from(type === 'gzip' ? chunks : splitZstdFrames(chunks)), output, () => {});
  try {
    yield* output;
  } catch (error) {
    if (codeOf(error) === 'ZSTD_error_frameParameter_windowTooLarge') {
      const problem = 'its zstd window is larger than 128 MiB';
      const advice = 'Decompress it first, for example with `zstd -d --long=31`.';
      throw inputErrorOf(`Cannot decompress ${name}`, problem, advice);
    }
    const cause = codeOf(error) === 'Z_BUF_ERROR' ? `the ${type} data is truncated` : error;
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
    // A high surrogate at the end of the chunk is held back, so that a surrogate pair is not split.
    const lastUnit = length - (encoding === 'utf-16le' ? 1 : 2);
    if (lastUnit >= 0 && (bytes[lastUnit]! & 0xfc) === 0xd8) length -= 2;
    rest = bytes.subarray(length);
    yield utf8Of(bytes.subarray(0, length), encoding);
  }
  if (rest.length > 0) yield NO_TEXT;
}

/**
 * Converts UTF-16 to UTF-8.
 * @param bytes An even number of bytes, which may be modified in place.
 */
function utf8Of(bytes: Buffer, encoding: Encoding): Buffer {
  const text = (encoding === 'utf-16be' ? bytes.swap16() : bytes).toString('utf16le');
  if (text.isWellFormed()) return Buffer.from(text);
  const parts = text.split(/\p{Surrogate}/u);
  return Buffer.concat(parts.flatMap((part) => [Buffer.from(part), NO_TEXT]).slice(0, -1));
}

function megabytes(bytes: number): string {
  return `${bytes / 2 ** 20} MiB`;
}

async function detectArray(text: Chunks): Promise<{ isArray: boolean; chunks: Chunks }> {
  const isEnough = (head: Buffer): boolean =>
    head.length >= CHUNK_BYTES || startsObjectArray(head) !== null;
  const { head, chunks } = await peek(text, isEnough);
  return { isArray: startsObjectArray(head) === true, chunks };
}

/** Yields the elements of a JSON array, and then any lines that follow it. */
async function* splitArray(
  chunks: Chunks,
  name: string,
  bytesMax: number,
): AsyncGenerator<readonly Buffer[]> {
  const splitter = new JsonArraySplitter();
  const iterator = chunks[Symbol.asyncIterator]();
  for (let count = 0; splitter.rest === null; ) {
    const { value, done } = await iterator.next();
    if (done === true) {
      throw new InputError(
        `The JSON array in ${name} is not closed. Check that the file is complete, and that the quotes and brackets of element ${count + 1} are balanced.`,
      );
    }
    const elements = splitter.push(value);
    count += elements.length;
    if (elements.length > 0) yield elements;
    if (splitter.pendingBytes > bytesMax) {
      throw new InputError(
        `Element ${count + 1} of ${name} is longer than the limit of ${megabytes(bytesMax)}. Check that its quotes and brackets are balanced.`,
      );
    }
  }
  yield* splitLines(prepend(splitter.rest, iterator), name, bytesMax);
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
      // If the previous chunk ended with a carriage return, it is joined with this chunk to see
      // whether a line feed follows. Rescanning the previous chunk is safe, because no line has
      // been yielded yet.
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
 * Detects whether lines end with LF or CR, from the beginning of a text. The first line ending
 * decides, because later ones may be inside quoted fields. Several CRs before an LF count as one
 * ending, which results from converting a file twice.
 * @returns the last byte of a line ending, or `null` if the text is too short to decide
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
