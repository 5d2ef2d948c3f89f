/** The marker for a removed record in a write buffer or the write-ahead log. */

/** Real records are never empty. */
export const REMOVAL: Uint8Array = new Uint8Array(0);

export function isRemoval(record: Uint8Array): boolean {
  return record.length === 0;
}
