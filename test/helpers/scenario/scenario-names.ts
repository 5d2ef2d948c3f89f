/**
 * Replaces the random incarnations in a script's output with short names: `a1` is the first
 * incarnation of node a that wrote something, and `a2` is the second. Siblings and version vectors
 * are sorted by these names. Partitions, request IDs and the bucket name are omitted.
 *
 * Invariant: a name refers to the same incarnation throughout a script.
 */
import { bucketPrefix, type RecordKey, recordKey } from '../../../lib/core/base/address.ts';
import {
  decodeVersionSet,
  encodeVersionSet,
  type VersionSet,
} from '../../../lib/core/clock/version-set.ts';
import {
  type ActorId,
  createActorId,
  nodeOfActor,
  type VersionVector,
} from '../../../lib/core/clock/version-vector.ts';
import {
  describeDot,
  describeRecord,
  describeVector,
} from '../../../lib/core/protocol/describe.ts';
import { CORRUPT, type StoredRecord } from '../../../lib/core/store/partition-store.ts';

/** The bucket that holds all keys of a script. */
const BUCKET = 'b';

export function scenarioKey(key: string): RecordKey {
  return recordKey(bucketPrefix(BUCKET), key);
}

/** Matches an actor in a description: the node's name and the last digits of its incarnation. */
const ACTOR = /\b([a-z]|n\d+)\.([0-9a-f]{2}):/g;

const PLACE = new RegExp(` p\\d+ ${BUCKET}/`, 'g');
const REQUEST_ID = / #\d+/;

export class ScenarioNames {
  /** For each actor, the one whose incarnation is its ordinal number on its node. */
  private readonly numbered = new Map<ActorId, ActorId>();
  /** The same mapping for the abbreviated actors in traces. */
  private readonly abbreviations = new Map<string, string>();

  traceLine(text: string): string {
    const short = text.replace(PLACE, ' ').replace(REQUEST_ID, '');
    return withNames(short.replace(ACTOR, (actor) => this.abbreviations.get(actor) ?? actor));
  }

  /** Describes a record: its siblings with their dots, and its version vector. */
  record(record: StoredRecord): string {
    if (record === CORRUPT) return 'corrupt';
    return withNames(describeRecord(record && encodeVersionSet(this.decode(record))));
  }

  vector(vector: VersionVector): string {
    return withNames(describeVector(this.renumber(vector)));
  }

  /** Decodes a record, and numbers the incarnations that it mentions for the first time. */
  decode(record: Uint8Array): VersionSet {
    const set = decodeVersionSet(record);
    return { ...set, vector: this.renumber(set.vector), siblings: this.renumber(set.siblings) };
  }

  private renumber<Dot extends { readonly actor: ActorId }>(dots: readonly Dot[]): Dot[] {
    const numbered = dots.map((dot) => ({ ...dot, actor: this.numberedActor(dot.actor) }));
    return numbered.sort((a, b) => a.actor - b.actor);
  }

  private numberedActor(actor: ActorId): ActorId {
    const known = this.numbered.get(actor);
    if (known !== undefined) return known;
    const node = nodeOfActor(actor);
    const earlier = [...this.numbered.keys()].filter((other) => nodeOfActor(other) === node);
    const numbered = createActorId(node, earlier.length + 1);
    this.numbered.set(actor, numbered);
    this.abbreviations.set(abbreviationOf(actor), abbreviationOf(numbered));
    return numbered;
  }
}

function abbreviationOf(actor: ActorId): string {
  return describeDot({ actor, counter: 1 }).match(ACTOR)![0];
}

function withNames(text: string): string {
  return text.replace(ACTOR, (_, node, digits) => `${node}${Number.parseInt(digits, 16)}:`);
}
