/**
 * Confirms a lost update by changing the item between the application's read and its write.
 *
 * The other writer runs the same code as the application, so it makes the same write first, with
 * one attribute set to another value. That also increments a version attribute if there is one. The
 * server then applies the application's write, including its condition, to the changed item. The
 * update is lost if that write succeeds and leaves no trace of the other value.
 *
 * Invariant: the changed item is never stored, so the tests cannot notice the check.
 */
import type { AppliedWrite } from '../../../emulators/dynamo/exchange.ts';
import { applyUpdate } from '../../../emulators/dynamo/expressions/apply-update.ts';
import { type Path, valueAt } from '../../../emulators/dynamo/expressions/paths.ts';
import {
  type AttributeValue,
  type Item,
  membersOf,
} from '../../../emulators/dynamo/values/attribute-value.ts';
import {
  addDecimals,
  formatDecimal,
  parseDecimal,
} from '../../../emulators/dynamo/values/decimal.ts';
import type { Overwrite } from './observations.ts';
import { describeValue, isSameValue } from './request-events.ts';

export interface LostChange {
  readonly overwrite: Overwrite;
  readonly attribute: string;
  /** The other writer's change of the attribute, such as `stock: 5 → 104`. */
  readonly change: string;
  /** The application's later change of the attribute, such as `stock: 104 → 4`. */
  readonly result: string;
}

/** The ways to overwrite a value, from the strongest evidence that the write depends on the read. */
const strengths: readonly Overwrite[] = [
  'collection',
  'step',
  'cleared',
  'unchanged',
  'number',
  'initialized',
  'replaced',
  'added',
];

/** These ways to overwrite a value suggest that the new value was computed from the read. */
export const derivedOverwrites: readonly Overwrite[] = strengths.slice(
  0,
  strengths.indexOf('number'),
);

/** Matches the names of timestamps, for which the last writer is meant to win. */
const TIMESTAMP = /(?:^|_)(?:at|on|time|timestamp|date|ttl|expir\w*|modified|updated|created)$/;

const PATH_COUNT_MAX = 100;
const CHANGE_COUNT_MAX = 8;
const OTHER = 'other';

/** True if the same write would fail a second time, so only one of two concurrent callers wins. */
export function isExclusive({ decide, after }: AppliedWrite): boolean {
  return attempt(() => decide(after) ?? {}) === undefined;
}

/**
 * Returns the concurrent changes that a write would destroy, with the strongest evidence first. There
 * are several if only the source code can show which attribute was computed from the read.
 * @param read The item as the application read it.
 */
export function findLostChanges(
  read: Item | undefined,
  write: AppliedWrite,
  keyNames: readonly string[],
): LostChange[] {
  const { before, after } = write;
  if ((read === undefined) !== (before === undefined)) return [];
  if (after === undefined) return findDeletedChange(read ?? {}, write, keyNames);
  if (isExclusive(write)) return [];
  const written: readonly Path[] =
    write.paths.length > 0 ? write.paths : Object.keys(after).map((name) => [name]);
  const paths = written
    .filter(([name]) => !keyNames.includes(name) && !isTimestamp(name))
    .slice(0, PATH_COUNT_MAX);
  // A write that changes only timestamps still destroys concurrent changes of what it writes back.
  if (isSameValue(before && { M: before }, { M: after })) return [];
  const candidates = paths.flatMap((path) => {
    const value = valueAt(after, path);
    const overwrite = read === undefined ? 'created' : overwriteOf(valueAt(read, path), value);
    return overwrite === null || value === undefined ? [] : [{ path, value, overwrite }];
  });
  candidates.sort((a, b) => strengths.indexOf(a.overwrite) - strengths.indexOf(b.overwrite));
  const lost: LostChange[] = [];
  for (const { path, value, overwrite } of candidates) {
    const other = otherValue(value);
    if (other === null) continue;
    const action = { kind: 'SET', path, value: { kind: 'value', value: other } } as const;
    const result = attempt(() => write.decide(applyUpdate(after, [action])));
    if (result === undefined || !isSameValue(valueAt(result, path), value)) continue;
    const attribute = path.join('.');
    const [old, theirs, ours] = [read && valueAt(read, path), other, value].map(describeValue);
    lost.push({
      overwrite,
      attribute,
      change: `${attribute}: ${old} → ${theirs}`,
      result: `${attribute}: ${theirs} → ${ours}`,
    });
    const isConclusive = overwrite === 'created' || derivedOverwrites.includes(overwrite);
    if (isConclusive || lost.length === CHANGE_COUNT_MAX) break;
  }
  return lost;
}

/** A delete destroys any concurrent change, unless its condition checks more than the key. */
function findDeletedChange(
  read: Item,
  { checked = [] }: AppliedWrite,
  keyNames: readonly string[],
): LostChange[] {
  const isData = (name: string) => !keyNames.includes(name);
  const attribute = Object.keys(read).find(isData);
  if (attribute === undefined || checked.some(isData)) return [];
  const old = read[attribute]!;
  const change = `${attribute}: ${describeValue(old)} → ${describeValue(otherValue(old) ?? { S: OTHER })}`;
  return [{ overwrite: 'deleted', attribute, change, result: 'item deleted' }];
}

export function isTimestamp(name: string): boolean {
  return TIMESTAMP.test(name.replace(/([a-z])([A-Z])/g, '$1_$2').toLowerCase());
}

function overwriteOf(
  old: AttributeValue | undefined,
  next: AttributeValue | undefined,
): Overwrite | null {
  if (next === undefined) return null;
  const canAccumulate = 'N' in next || elementsOf(next) !== null;
  if (old === undefined) return canAccumulate ? 'initialized' : 'added';
  if ('NULL' in old && canAccumulate) return 'initialized';
  if (isSameValue(old, next)) return 'unchanged';
  if ('N' in old && 'N' in next) {
    if (Math.abs(Number(old.N) - Number(next.N)) !== 1) return 'number';
    return Number(next.N) === 0 ? 'cleared' : 'step';
  }
  const [before, after] = [elementsOf(old), elementsOf(next)];
  if (before === null || after === null) return 'replaced';
  if (before.length + after.length === 1) return after.length === 0 ? 'cleared' : 'collection';
  if (before.length === 0) return 'initialized';
  return isEdit(before, after, 'L' in next) ? 'collection' : 'replaced';
}

/**
 * True if a collection keeps some of its elements. A list that keeps its length must keep most of
 * them in place, because a new list may draw from the same few values, as a shuffled deck does.
 */
function isEdit(before: readonly string[], after: readonly string[], isList: boolean): boolean {
  if (isList && before.length === after.length) {
    return 2 * after.filter((element, at) => element === before[at]).length >= after.length;
  }
  const kept = new Set(before);
  return after.some((element) => kept.has(element));
}

function elementsOf(value: AttributeValue): readonly string[] | null {
  const parts = 'L' in value ? value.L : 'M' in value ? Object.entries(value.M) : membersOf(value);
  return parts?.map((part) => JSON.stringify(part)) ?? null;
}

/** Returns a different value of the same type, or `null` if there is no natural one. */
function otherValue(value: AttributeValue): AttributeValue | null {
  if ('S' in value) return { S: OTHER === value.S ? `${OTHER} value` : OTHER };
  if ('BOOL' in value) return { BOOL: !value.BOOL };
  if ('L' in value) return { L: [...value.L, { S: OTHER }] };
  if ('M' in value) return { M: { ...value.M, [OTHER]: { S: OTHER } } };
  if ('SS' in value) return { SS: [...value.SS, OTHER] };
  if ('NS' in value) return { NS: [...value.NS, '987654321'] };
  if ('BS' in value) return { BS: [...value.BS, btoa(OTHER)] };
  if ('B' in value) return { B: btoa(OTHER) };
  if (!('N' in value)) return null;
  return { N: formatDecimal(addDecimals(parseDecimal(value.N), parseDecimal('100'))) };
}

/** Returns `undefined` if the write fails, which is usually because of its condition. */
function attempt(write: () => Item | undefined): Item | undefined {
  try {
    return write();
  } catch {
    return undefined;
  }
}
