/**
 * Binary serialization: a growable writer, a bounds-checked reader, and binary strings. Numbers are
 * little-endian.
 *
 * A binary string holds one byte (0-255) in each character. Keys have this form because a
 * JavaScript `Map` can look up a string by value, but not a byte array. Node.js converts binary
 * strings with `Buffer` methods, and browsers with plain loops.
 *
 * Invariant: a reader never reads past the end of its input. It throws {@link MalformedError}
 * instead.
 */
import { assert } from './assert.ts';

/**
 * The error that {@link ByteReader} throws if its input is truncated or a value is out of range.
 */
export class MalformedError extends Error {
  override readonly name = 'MalformedError';
}

const { get: typedArrayNameOf } = Object.getOwnPropertyDescriptor(
  Object.getPrototypeOf(Uint8Array.prototype),
  Symbol.toStringTag,
) as { get(this: unknown): string | undefined };

/**
 * Returns true for a `Uint8Array` of any JavaScript realm, since Jest and `node:vm` give
 * applications their own class. Returns false for proxies, and for objects that merely inherit the
 * prototype.
 */
export function isBytes(value: unknown): value is Uint8Array {
  return typedArrayNameOf.call(value) === 'Uint8Array';
}

/** Methods of Node.js's `Buffer.prototype` that work on any `Uint8Array`. */
interface Latin1Methods {
  latin1Write(this: Uint8Array, text: string, offset: number, length: number): number;
  latin1Slice(this: Uint8Array, start: number, end: number): string;
}

const latin1 = (globalThis as { Buffer?: { prototype: Latin1Methods } }).Buffer?.prototype ?? null;

/**
 * The minimum string length for native conversion. A loop is faster for shorter strings (see
 * `bench/micro/bytes.bench.ts`).
 */
const NATIVE_LENGTH_MIN = 12;

/** Writes a binary string into `target` at `offset`. The caller must ensure that it fits. */
export function writeBinaryString(target: Uint8Array, offset: number, text: string): void {
  if (latin1 !== null && text.length >= NATIVE_LENGTH_MIN) {
    latin1.latin1Write.call(target, text, offset, text.length);
    return;
  }
  for (let index = 0; index < text.length; index++) target[offset + index] = text.charCodeAt(index);
}

/**
 * A reusable array of character codes for each length up to 24. Building such a short string from
 * its codes is faster than calling the native conversion (see `bench/micro/bytes.bench.ts`).
 */
const codesByLength = Array.from({ length: 25 }, (_, length) => Array.from({ length }, () => 0));

export function readBinaryString(source: Uint8Array, start: number, end: number): string {
  if (end - start < codesByLength.length) {
    const codes = codesByLength[end - start]!;
    for (let index = 0; index < codes.length; index++) codes[index] = source[start + index]!;
    return String.fromCharCode.apply(null, codes);
  }
  if (latin1 !== null) return latin1.latin1Slice.call(source, start, end);
  let text = '';
  for (let index = start; index < end; index++) text += String.fromCharCode(source[index]!);
  return text;
}

export function bytesOfBinaryString(text: string): Uint8Array {
  const bytes = new Uint8Array(text.length);
  writeBinaryString(bytes, 0, text);
  return bytes;
}

export function binaryStringOf(bytes: Uint8Array): string {
  return readBinaryString(bytes, 0, bytes.length);
}

/** The minimum length at which comparing 4-byte words is faster than comparing single bytes. */
const WORDS_LENGTH_MIN = 64;

export function equalBytes(a: Uint8Array, b: Uint8Array): boolean {
  if (a === b) return true;
  if (a.length !== b.length) return false;
  let index = a.length < WORDS_LENGTH_MIN ? 0 : equalWordsEnd(a, b);
  for (; index < a.length; index++) if (a[index] !== b[index]) return false;
  return true;
}

/** Compares byte arrays lexicographically. The result is negative if `a` comes first. */
export function compareBytes(a: Uint8Array, b: Uint8Array): number {
  const length = Math.min(a.length, b.length);
  for (let index = 0; index < length; index++) {
    if (a[index] !== b[index]) return a[index]! - b[index]!;
  }
  return a.length - b.length;
}

/**
 * Returns the offset of the first 4-byte word that differs, or the offset after the last complete
 * word if all are equal.
 */
function equalWordsEnd(a: Uint8Array, b: Uint8Array): number {
  const [left, right] = [viewOf(a), viewOf(b)];
  const end = a.length & ~3;
  let index = 0;
  while (index < end && left.getInt32(index) === right.getInt32(index)) index += 4;
  return index;
}

function viewOf({ buffer, byteOffset, length }: Uint8Array): DataView {
  return new DataView(buffer, byteOffset, length);
}

const SLAB_SIZE = 64 * 1024;
const SHARED_BYTES_MAX = SLAB_SIZE / 16;
let slab = new ArrayBuffer(0);
let slabUsed = 0;

/**
 * Allocates uninitialized memory. Small allocations are slices of a shared slab, because a typed
 * array with its own buffer costs an off-heap allocation. Never transfer the result's buffer, since
 * other arrays may share it.
 */
export function allocateBytes(size: number): Uint8Array {
  if (size > SHARED_BYTES_MAX) return new Uint8Array(size);
  if (slabUsed + size > slab.byteLength) {
    slab = new ArrayBuffer(SLAB_SIZE);
    slabUsed = 0;
  }
  const bytes = new Uint8Array(slab, slabUsed, size);
  slabUsed += size;
  return bytes;
}

export const NO_BYTES: Uint8Array = new Uint8Array(0);

/** Copies bytes, so that a small view does not keep a large buffer alive. */
export function copyBytes(bytes: Uint8Array): Uint8Array {
  const copy = allocateBytes(bytes.length);
  copy.set(bytes);
  return copy;
}

const encoder = new TextEncoder();

/**
 * Encodes a string as UTF-8. A short ASCII string is written into the slab of
 * {@link allocateBytes}, which is four times faster than allocating a buffer.
 */
export function bytesOfText(text: string): Uint8Array {
  if (text.length > SHARED_BYTES_MAX) return encoder.encode(text);
  const bytes = allocateBytes(text.length);
  return encoder.encodeInto(text, bytes).read === text.length ? bytes : encoder.encode(text);
}

/**
 * Returns the bytes in a buffer of exactly their size, copying them if necessary. A view would keep
 * its entire buffer alive, and a message to another thread would copy all of that buffer.
 */
export function withOwnBuffer(bytes: Uint8Array): Uint8Array {
  return bytes.length === bytes.buffer.byteLength ? bytes : new Uint8Array(bytes);
}

/** The largest buffer that a writer keeps for reuse when it is emptied. */
const KEPT_BYTES_MAX = 1 << 20;

/** The room that a writer leaves after a large value, so that the next fields do not double its buffer. */
const SPARE_BYTES = 1024;

/** Returns true if a view leaves no room for other data in its buffer, unlike one into a slab or a writer. */
export function fillsBuffer({ buffer, byteOffset, length }: Uint8Array): boolean {
  return byteOffset === 0 && buffer.byteLength - length <= SPARE_BYTES;
}

export class ByteWriter {
  private bytes: Uint8Array<ArrayBuffer>;
  private view: DataView;
  length = 0;

  constructor(capacity = 1024) {
    this.bytes = new Uint8Array(capacity);
    this.view = new DataView(this.bytes.buffer);
  }

  private reserve(size: number): void {
    const needed = this.length + size;
    if (needed <= this.bytes.length) return;
    // `transfer` frees the old buffer immediately. Under load, the garbage collector would free it
    // too late.
    const spareBytes = needed > KEPT_BYTES_MAX ? SPARE_BYTES : 0;
    this.bytes = new Uint8Array(
      this.bytes.buffer.transfer(Math.max(needed + spareBytes, this.bytes.length * 2)),
    );
    this.view = new DataView(this.bytes.buffer);
  }

  uint8(value: number): void {
    this.reserve(1);
    this.bytes[this.length++] = value;
  }

  uint16(value: number): void {
    this.reserve(2);
    this.view.setUint16(this.length, value, true);
    this.length += 2;
  }

  uint32(value: number): void {
    this.reserve(4);
    this.view.setUint32(this.length, value, true);
    this.length += 4;
  }

  float64(value: number): void {
    this.reserve(8);
    this.view.setFloat64(this.length, value, true);
    this.length += 8;
  }

  /**
   * Writes an integer from 0 to 2^53 - 1 as a varint: seven bits per byte, least significant bits
   * first.
   */
  varint(value: number): void {
    this.reserve(8);
    let rest = value;
    while (rest >= 0x80) {
      this.bytes[this.length++] = rest >= 2 ** 31 ? (rest % 128) | 0x80 : (rest & 0x7f) | 0x80;
      rest = rest >= 2 ** 31 ? Math.floor(rest / 128) : rest >>> 7;
    }
    this.bytes[this.length++] = rest;
  }

  /** Writes a length-prefixed binary string, with one byte per character. */
  binaryString(text: string): void {
    this.varint(text.length);
    this.reserve(text.length);
    writeBinaryString(this.bytes, this.length, text);
    this.length += text.length;
  }

  /** Writes a length-prefixed byte array. */
  blob(bytes: Uint8Array): void {
    this.varint(bytes.length);
    this.raw(bytes);
  }

  /** Reserves `size` bytes that are filled in later, and returns their offset. */
  skip(size: number): number {
    this.reserve(size);
    const start = this.length;
    this.length += size;
    return start;
  }

  /**
   * Writes a nullable byte array: its length plus one followed by the bytes, or a single zero for
   * `null`.
   */
  optionalBlob(bytes: Uint8Array | null): void {
    this.varint(bytes === null ? 0 : bytes.length + 1);
    if (bytes !== null) this.raw(bytes);
  }

  /** Writes the bytes without their length. */
  raw(bytes: Uint8Array): void {
    this.reserve(bytes.length);
    this.bytes.set(bytes, this.length);
    this.length += bytes.length;
  }

  /** Overwrites a number that was written before its value was known, such as a length. */
  patchUint32(offset: number, value: number): void {
    assert(offset + 4 <= this.length, 'patch of bytes not yet written');
    this.view.setUint32(offset, value, true);
  }

  patchFloat64(offset: number, value: number): void {
    assert(offset + 8 <= this.length, 'patch of bytes not yet written');
    this.view.setFloat64(offset, value, true);
  }

  /** Returns a view of the bytes written so far. The next write may invalidate the view. */
  peek(): Uint8Array {
    return this.bytes.subarray(0, this.length);
  }

  /** Empties the writer and returns its contents in a separate buffer, which may be transferred. */
  take(): Uint8Array<ArrayBuffer> {
    const { bytes, length } = this;
    this.length = 0;
    // Copying a small result costs little more than allocating it, and lets the writer reuse its
    // buffer.
    if (length <= KEPT_BYTES_MAX) return bytes.slice(0, length);
    this.restart();
    const taken = bytes.subarray(0, length);
    if (fillsBuffer(taken)) return taken;
    // The buffer is trimmed, because up to half of it may be unused. Unused space slows down
    // sending large values between threads.
    return new Uint8Array(bytes.buffer.transfer(length));
  }

  /**
   * Empties the writer and returns its contents. The result may share its buffer (see
   * {@link allocateBytes}).
   */
  takeSmall(): Uint8Array {
    const taken = copyBytes(this.peek());
    this.length = 0;
    return taken;
  }

  /** Empties the writer and returns its contents as a binary string. */
  takeBinaryString(): string {
    const text = readBinaryString(this.bytes, 0, this.length);
    this.length = 0;
    return text;
  }

  /** Empties the writer. */
  reset(): void {
    this.length = 0;
    if (this.bytes.length > KEPT_BYTES_MAX) this.restart();
  }

  private restart(): void {
    this.bytes = new Uint8Array(1024);
    this.view = new DataView(this.bytes.buffer);
  }
}

/**
 * The scratch space in which readers assemble a float. Creating a `DataView` for each input would
 * cost more than reading all the numbers of a small frame.
 */
const floatView = new DataView(new ArrayBuffer(8));

function int32At(bytes: Uint8Array, start: number): number {
  return (
    bytes[start]! | (bytes[start + 1]! << 8) | (bytes[start + 2]! << 16) | (bytes[start + 3]! << 24)
  );
}

/**
 * A bounds-checked reader of bytes. One is created for every frame and record, so its fields use
 * `declare` to avoid being initialized twice.
 */
export class ByteReader {
  declare readonly bytes: Uint8Array;
  declare offset: number;
  declare readonly end: number;

  constructor(bytes: Uint8Array, start = 0, end = bytes.length) {
    this.bytes = bytes;
    this.offset = start;
    this.end = end;
  }

  /** Skips `size` bytes and returns the offset of the first one. */
  skip(size: number): number {
    const start = this.offset;
    if (size > this.end - start) throw new MalformedError('unexpected end of data');
    this.offset = start + size;
    return start;
  }

  get remaining(): number {
    return this.end - this.offset;
  }

  get isAtEnd(): boolean {
    return this.offset === this.end;
  }

  uint8(): number {
    return this.bytes[this.skip(1)]!;
  }

  uint16(): number {
    const start = this.skip(2);
    return this.bytes[start]! | (this.bytes[start + 1]! << 8);
  }

  uint32(): number {
    return int32At(this.bytes, this.skip(4)) >>> 0;
  }

  float64(): number {
    const start = this.skip(8);
    floatView.setInt32(0, int32At(this.bytes, start), true);
    floatView.setInt32(4, int32At(this.bytes, start + 4), true);
    return floatView.getFloat64(0, true);
  }

  varint(): number {
    let value = 0;
    for (let scale = 1; scale < 2 ** 56; scale *= 128) {
      const byte = this.uint8();
      value += (byte & 0x7f) * scale;
      if (byte < 0x80 && value <= Number.MAX_SAFE_INTEGER) return value;
    }
    throw new MalformedError('number out of range');
  }

  /** Skips `count` varints without computing their values. */
  skipVarints(count: number): void {
    const { bytes, end } = this;
    let { offset } = this;
    for (let leftCount = count; leftCount > 0; offset++) {
      if (offset >= end) throw new MalformedError('unexpected end of data');
      if (bytes[offset]! < 0x80) leftCount--;
    }
    this.offset = offset;
  }

  binaryString(): string {
    const length = this.varint();
    const start = this.skip(length);
    return readBinaryString(this.bytes, start, start + length);
  }

  /**
   * Reads a length-prefixed byte array. The result is a view, which keeps the entire input alive.
   */
  blob(): Uint8Array {
    return this.raw(this.varint());
  }

  /** Reads a nullable byte array, as written by {@link ByteWriter.optionalBlob}. */
  optionalBlob(): Uint8Array | null {
    const size = this.varint();
    return size === 0 ? null : this.raw(size - 1);
  }

  /** Reads `length` bytes. The result is a view, which keeps the entire input alive. */
  raw(length: number): Uint8Array {
    const start = this.skip(length);
    return this.bytes.subarray(start, start + length);
  }

  /** Reads the next value with the given type's own `read` method. */
  read<T>(type: { read(reader: ByteReader): T }): T {
    return type.read(this);
  }
}

/**
 * Allocates memory that all threads can share. Some browsers have no `SharedArrayBuffer`, but
 * Ringlet uses only one thread there, so a plain buffer is enough.
 *
 * @param isMapped True for a growable buffer, which V8 maps directly from the operating system.
 * `malloc` would make all pages of a reused block resident, and keep them after it is freed.
 */
export function shareMemory(byteLength: number, isMapped = false): SharedArrayBuffer {
  if (typeof SharedArrayBuffer === 'undefined')
    return new ArrayBuffer(byteLength) as unknown as SharedArrayBuffer;
  if (!isMapped) return new SharedArrayBuffer(byteLength);
  return new SharedArrayBuffer(byteLength, { maxByteLength: byteLength });
}
