/**
 * Decides whether a write is protected by a *guard*: a conditional write of another item that only one
 * of two concurrent callers can make. A guard protects nothing unless both callers use the same item.
 */
import type { AppliedWrite } from '../../../emulators/dynamo/exchange.ts';
import { attributeOf, type Item } from '../../../emulators/dynamo/values/attribute-value.ts';
import { isTimestamp } from './concurrent-change.ts';
import { changedAttributes } from './request-events.ts';

/** Matches a UUID, a ULID, a long hexadecimal ID or a time in milliseconds. */
const GENERATED_ID = /[\da-f]{8}(?:-[\da-f]{4}){3}-[\da-f]{12}|[\dA-Z]{26}|[\da-f]{13,}/g;

export interface Guard {
  /** The generated IDs in the key of the item, if the write creates it. */
  readonly newIds: readonly string[];
  /** True if the write does nothing but increment a number, as for an aggregate's version. */
  readonly isVersion: boolean;
}

export function guardOf(write: AppliedWrite, keyNames: readonly string[]): Guard {
  const { before, after = {} } = write;
  if (before === undefined) {
    const key = JSON.stringify(keyNames.map((name) => after[name]));
    return { newIds: key.match(GENERATED_ID) ?? [], isVersion: false };
  }
  const [name = '', ...others] = changedAttributes(write).filter((one) => !isTimestamp(one));
  const numberIn = (item: Item) => {
    const value = attributeOf(item, name);
    return value !== undefined && 'N' in value ? Number(value.N) : Number.NaN;
  };
  return { newIds: [], isVersion: others.length === 0 && numberIn(after) === numberIn(before) + 1 };
}

/**
 * Returns how well the guards protect a write.
 * @param locks The guards that the same call wrote before it read the item.
 * @param siblings The other guards in the write's transaction.
 */
export function protectionOf(
  { before, after }: AppliedWrite,
  locks: readonly Guard[],
  siblings: readonly Guard[],
): 'protected' | 'unknown' | 'none' {
  const item = JSON.stringify(before ?? after ?? {});
  // Another caller would generate another ID, unless the ID comes from the written item.
  const isShared = ({ newIds }: Guard) => newIds.every((id) => item.includes(id));
  if (locks.some(isShared) || siblings.some(({ isVersion }) => isVersion)) return 'protected';
  return locks.length > 0 || siblings.some(isShared) ? 'unknown' : 'none';
}
