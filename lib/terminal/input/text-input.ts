/**
 * Reads the text files and pipes that users pass to commands, as a stream of lines. The input is
 * UTF-8, and LF, CRLF or CR ends a line. A file whose name ends in `.gz` is decompressed.
 *
 * Lines are split before they are decoded, so that an error can name an invalid line, and an import can
 * skip it. `node:readline` would also split at U+2028, which JSON strings may contain.
 *
 * Invariant: memory use is bounded by one chunk and one line, and the length of a line is limited.
 */

import { isUtf8 } from 'node:buffer';
import { fstatSync } from 'node:fs';
import { type FileHandle, open } from 'node:fs/promises';
import { pipeline } from 'node:stream';
import { createGunzip } from 'node:zlib';
import { InputError, inputErrorOf } from '../exit.ts';

/** Describes the input that a command expects, for error messages and size limits. */
export interface TextFormat {
  /** The name of the input in error messages, such as `the file`. */
  readonly what: string;
  /** The advice for a file of the wrong type, as a sentence such as `Save it as CSV.` */
  readonly advice: string;
  /** The maximum length of a line in bytes. */
  readonly lineBytesMax: number;
}

export interface TextInput {
  /** The size of the file in bytes before any decompression, or `null` for a pipe. */
  readonly size: number | null;
  /** The number of bytes read so far, before any decompression. */
  readonly bytesRead: number;
  /**
   * The lines without their line endings, in batches. They can be iterated only once, and
   * {@link textOf} converts a line to a string.
   * @throws {InputError} if the file cannot be read, is truncated, or has a line that is too long
   */
  readonly lines: AsyncIterable<readonly Buffer[]>;
  /**
   * Reads {@link lines} as strings.
   * @throws {InputError} also if a line is not valid text
   */
  texts(): AsyncGenerator<string[]>;
  /** Closes the file or pipe. A process that is still writing to the pipe gets an error. */
  close(): void;
}

type Chunks = AsyncIterable<Buffer>;

/** Files are read and decompressed in chunks of this size. */
const CHUNK_BYTES = 256 * 1024;

const LF = 0x0a;
const CR = 0x0d;

const BYTE_ORDER_MARK = '\ufeff';

/**
 * Opens a file or stdin.
 * @param file The path of the file, or `undefined` for stdin.
 * @throws {InputError} if the file cannot be opened
 */
export async function openText(file: string | undefined, form: TextFormat): Promise<TextInput> {
  const handle = file === undefined ? null : await openFile(file, form.what);
  const source = handle?.createReadStream({ highWaterMark: CHUNK_BYTES }) ?? process.stdin;
  const name = file ?? 'stdin';
  const lines = splitLines(readChunks(source, name), name, form);
  return {
    size: sizeOf(handle?.fd ?? process.stdin.fd),
    get bytesRead() {
      return source.bytesRead;
    },
    lines,
    texts: () => decodeLines(lines, name, form),
    close: () => void source.destroy(),
  };
}

/**
 * Reads a small file into one string, whose lines are joined by line feeds.
 * @throws {InputError} if the file cannot be read, is not text, or has more than `bytesMax` bytes
 */
export async function readText(file: string, form: TextFormat, bytesMax: number): Promise<string> {
  const input = await openText(file, form);
  try {
    const parts: string[] = [];
    let size = 0;
    for await (const texts of input.texts()) {
      const part = texts.join('\n');
      size += Buffer.byteLength(part);
      if (size > bytesMax) {
        throw new InputError(
          `${file} is larger than the limit of ${megabytes(bytesMax)}. Check that it is the right file.`,
        );
      }
      parts.push(part);
    }
    return parts.join('\n');
  } finally {
    input.close();
  }
}

/** Converts a line to a string. Check it with {@link textProblemOf}. */
export function textOf(line: Buffer): string {
  const text = line.toString();
  // A file that was concatenated from several files can have a byte order mark at the start of any
  // line.
  return text.startsWith(BYTE_ORDER_MARK) ? text.slice(1) : text;
}

/**
 * Returns the reason why a line is not valid text, worded to follow `Line 7`, or `null` if it is
 * valid.
 */
export function textProblemOf(line: Buffer): string | null {
  // UTF-16 without a byte order mark is valid UTF-8, but has NUL bytes.
  if (isUtf8(line) && !line.includes(0)) return null;
  return 'is not valid UTF-8 text. A compressed file must use gzip, and have a name that ends in .gz. Convert any other file to UTF-8';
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

async function* readChunks(source: NodeJS.ReadableStream, name: string): AsyncGenerator<Buffer> {
  const isGzip = /\.gz$/i.test(name);
  try {
    // The pipeline passes the errors of both streams on to the one that it returns.
    yield* isGzip
      ? pipeline(source, createGunzip({ chunkSize: CHUNK_BYTES }), () => {})
      : (source as Chunks);
  } catch (error) {
    const advice = isGzip
      ? 'A name that ends in .gz must belong to a complete gzip file. Copy the file again, or rename it.'
      : 'Check that the file or pipe is still readable, then run the command again.';
    throw inputErrorOf(`Reading ${name} stopped before the end of the input`, error, advice);
  }
}

async function* splitLines(
  chunks: Chunks,
  name: string,
  { lineBytesMax, advice }: TextFormat,
): AsyncGenerator<readonly Buffer[]> {
  let lineCount = 0;
  let pieces: Buffer[] = [];
  let length = 0;
  let previous = 0;
  for await (const chunk of chunks) {
    const lines: Buffer[] = [];
    let start = 0;
    for (let end = 0; end < chunk.length; previous = chunk[end++]!) {
      if (chunk[end] === LF && previous === CR) start = end + 1;
      if (start > end || (chunk[end] !== LF && chunk[end] !== CR)) continue;
      const line = chunk.subarray(start, end);
      lines.push(pieces.length === 0 ? line : Buffer.concat([...pieces, line]));
      [pieces, length, start] = [[], 0, end + 1];
    }
    lineCount += lines.length;
    if (start < chunk.length) pieces.push(chunk.subarray(start));
    length += chunk.length - start;
    if (length > lineBytesMax) {
      throw new InputError(
        `Line ${lineCount + 1} of ${name} is longer than the limit of ${megabytes(lineBytesMax)}. ${advice}`,
      );
    }
    if (lines.length > 0) yield lines;
  }
  if (length > 0) yield [Buffer.concat(pieces)];
}

async function* decodeLines(
  batches: TextInput['lines'],
  name: string,
  { advice }: TextFormat,
): AsyncGenerator<string[]> {
  let number = 0;
  for await (const lines of batches) {
    yield lines.map((line) => {
      number += 1;
      const problem = textProblemOf(line);
      if (problem === null) return textOf(line);
      throw new InputError(`Line ${number} of ${name} ${problem}. ${advice}`);
    });
  }
}

function megabytes(bytes: number): string {
  return `${bytes / 2 ** 20} MiB`;
}
