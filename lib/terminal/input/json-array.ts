/**
 * Splits a JSON array into the texts of its elements while it is read. The elements are not parsed
 * or validated.
 *
 * Invariant: memory use is bounded by one chunk and one element.
 */
import { JsonCode } from '../../core/base/json-limits.ts';

/**
 * Returns whether a text starts with an array of objects, or `null` if it is too short to decide.
 */
export function startsObjectArray(head: Buffer): boolean | null {
  const text = head
    .toString('latin1')
    .replace(/^\xef\xbb\xbf/, '')
    .trimStart();
  return /^(?:\[\s*)?$/.test(text) ? null : /^\[\s*\{/.test(text);
}

export class JsonArraySplitter {
  /** The part of the last chunk that follows the array, or `null` while the array is open. */
  rest: Buffer | null = null;
  /** The number of bytes that have been read of the current element. */
  pendingBytes = 0;
  private pieces: Buffer[] = [];
  private depth = 0;
  private isInString = false;
  private isEscaped = false;

  /** Adds the next chunk, and returns the elements that are now complete. */
  push(chunk: Buffer): Buffer[] {
    const elements: Buffer[] = [];
    let start = 0;
    for (let index = 0; index < chunk.length; index++) {
      const code = chunk[index]!;
      if (this.isInString) {
        this.isInString = this.isEscaped || code !== JsonCode.quote;
        this.isEscaped = !this.isEscaped && code === JsonCode.backslash;
      } else if (this.depth === 0) {
        if (code === JsonCode.openArray) this.depth = 1;
        start = index + 1;
      } else if (code === JsonCode.quote) this.isInString = true;
      else if (code === JsonCode.openArray || code === JsonCode.openObject) this.depth++;
      else if (this.depth > 1) {
        if (code === JsonCode.closeArray || code === JsonCode.closeObject) this.depth--;
      } else if (code === JsonCode.comma || code === JsonCode.closeArray) {
        elements.push(this.endElement(chunk.subarray(start, index)));
        start = index + 1;
        if (code === JsonCode.comma) continue;
        this.rest = chunk.subarray(start);
        return elements;
      }
    }
    this.pieces.push(chunk.subarray(start));
    this.pendingBytes += chunk.length - start;
    return elements;
  }

  private endElement(last: Buffer): Buffer {
    if (this.pieces.length === 0) return last;
    const element = Buffer.concat([...this.pieces, last]);
    this.pieces = [];
    this.pendingBytes = 0;
    return element;
  }
}
