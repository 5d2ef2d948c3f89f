/**
 * Makes traces and records readable in scenario scripts. Incarnations are random numbers, so they
 * get short names: `a1` is the first incarnation of node a that wrote something, and `a2` is the
 * second. Partitions and the bucket name are omitted.
 *
 * Invariant: a name refers to the same incarnation throughout a script.
 */
import { bucketPrefix, type RecordKey, recordKey } from '../../../lib/core/base/address.ts';
import { describeRecord } from '../../../lib/core/protocol/describe.ts';
import { CORRUPT, type StoredRecord } from '../../../lib/core/store/partition-store.ts';

/** The bucket that holds all keys of a script. */
const BUCKET = 'b';

export function scenarioKey(key: string): RecordKey {
  return recordKey(bucketPrefix(BUCKET), key);
}

/** Matches a dot in a description: the node's name and the last digits of its incarnation. */
const DOT = /\b([a-z]|n\d+)\.([0-9a-f]{2}):/g;

const PLACE = new RegExp(` p\\d+ ${BUCKET}/`, 'g');

export class ScenarioNames {
  private readonly names = new Map<string, string>();
  private readonly counts = new Map<string, number>();

  /** Replaces the incarnations in a trace line with their short names. */
  rename(text: string): string {
    return text
      .replace(PLACE, ' ')
      .replace(DOT, (_, node: string, incarnation: string) => `${this.nameOf(node, incarnation)}:`);
  }

  /** Describes a record: its siblings with their dots, and the rest of its version vector. */
  record(record: StoredRecord): string {
    return record === CORRUPT ? 'corrupt' : this.rename(describeRecord(record));
  }

  private nameOf(node: string, incarnation: string): string {
    const shown = `${node}.${incarnation}`;
    let name = this.names.get(shown);
    if (name === undefined) {
      const count = (this.counts.get(node) ?? 0) + 1;
      this.counts.set(node, count);
      name = `${node}${count}`;
      this.names.set(shown, name);
    }
    return name;
  }
}
