/**
 * Allocates memory that can be returned to the operating system without a garbage collection.
 *
 * V8 maps a resizable `ArrayBuffer` directly, whereas an ordinary one comes from `malloc`, which often
 * keeps freed memory. A page takes no memory until it is first written.
 */

/** Returns a block of zeros. Pass only copies to other code, which such arrays would slow down. */
export function allocateBlock(byteLength: number): Uint8Array {
  return new Uint8Array(new ArrayBuffer(byteLength, { maxByteLength: byteLength }), 0, byteLength);
}

/** Frees the entire buffer of an array immediately. All views of that buffer become empty. */
export function freeBlock({ buffer }: ArrayBufferView): void {
  // `resize(0)` would first write zeros to every page, including those that were never used.
  (buffer as ArrayBuffer).transferToFixedLength(0);
}
