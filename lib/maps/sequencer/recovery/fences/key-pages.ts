/** Lists the keys for which a majority of the replicas has a value, for building and sweeping fences. */
import type { Client, RequestSettings, ScanResult } from '../../../../client/client.ts';
import { keyAfter } from '../../../../core/base/address.ts';
import { all, type Steps, wait } from '../../../../core/base/steps.ts';
import { hasOverridden } from '../../../../core/clock/sequenced-record.ts';
import { decodeVersionSet } from '../../../../core/clock/version-set.ts';
import { counterOf, REWRITER, SEQUENCER } from '../../../../core/clock/version-vector.ts';
import type { ItemLocation } from '../../../contract/format/item.ts';
import { isInRange, type KeyRange } from '../../../contract/format/key-ranges.ts';
import type { FencedPage } from '../../../contract/store/item-access.ts';

export interface ListedKey extends ItemLocation {
  /** The record without its values, or `null` if the replicas differ or are corrupt. */
  readonly record: Uint8Array | null;
}

export interface KeyPage {
  /** The part of the requested range that the page covers. */
  readonly range: KeyRange;
  readonly keys: readonly ListedKey[];
  /** False if the page may lack acknowledged writes, because nodes have lost data. */
  readonly isWhole: boolean;
}

const COUNT_MAX = 1024;
const BYTES_MAX = 256 * 1024;

/** @param settingsOf Returns the settings of the next request. */
export function* listKeys(
  client: Pick<Client, 'startScan'>,
  wanted: FencedPage,
  settingsOf: () => RequestSettings,
): Steps<KeyPage> {
  const { partitions, from, to, order } = wanted;
  const limits = { countMax: COUNT_MAX, bytesMax: BYTES_MAX, content: 'keys', wallMs: 0 } as const;
  const settings = { ...settingsOf(), listsDisputed: true };
  const { page, mustSplit, isWhole } = yield* wait<ScanResult>((onDone, onFailed) =>
    client.startScan({ partitions, from, to, order, ...limits }, settings, onDone, onFailed),
  );
  if (mustSplit) {
    const parts = partitions.map((id) => ({ ...wanted, partitions: [id] }));
    return merge(yield* all(parts.map((part) => listKeys(client, part, settingsOf))));
  }
  const { through } = page;
  const range =
    order === 'ascending'
      ? { from, to: through === null ? to : keyAfter(through) }
      : { from: through ?? from, to };
  const keys = page.keys.map((recordKey, at) => ({
    recordKey,
    partition: page.partitions[at]!,
    record: page.records[at]!,
  }));
  return { range, keys, isWhole: isWhole === true };
}

/**
 * False if the newest write of a key is not below a bound. A record without values has that write's sequence number in
 * its version vector, unless an early release has written it.
 */
export function mayBeVoid({ record }: ListedKey, bound: number): boolean {
  if (bound === 0) return false;
  if (record === null) return true;
  const { vector } = decodeVersionSet(record);
  return Math.max(counterOf(vector, SEQUENCER), counterOf(vector, REWRITER)) < bound;
}

/** False if no rewrite overrides a write of a key. */
export function mayHaveOverridden({ record }: ListedKey): boolean {
  return record === null || hasOverridden(decodeVersionSet(record));
}

function merge(pages: readonly KeyPage[]): KeyPage {
  const range = {
    from: pages.map((page) => page.range.from).reduce((one, other) => (one > other ? one : other)),
    to: pages.map((page) => page.range.to).reduce((one, other) => (one < other ? one : other)),
  };
  return {
    range,
    keys: pages.flatMap(({ keys }) => keys.filter(({ recordKey }) => isInRange(range, recordKey))),
    isWhole: pages.every(({ isWhole }) => isWhole),
  };
}
