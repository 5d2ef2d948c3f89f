/**
 * The binary encoding of the ring and the membership state, which is used in messages and in a
 * node's store. Stored data must remain readable, so the format may be extended but not changed.
 *
 * Rings are immutable and large, so each is encoded once, and the nodes of a thread that decode the
 * same ring get the same object.
 */
import { type ActorAddress, NODE_COUNT_MAX, type PartitionId } from '../base/address.ts';
import { unreachable } from '../base/assert.ts';
import { ByteReader, ByteWriter, equalBytes, MalformedError } from '../base/bytes.ts';
import { memoize } from '../base/memoize.ts';
import type { MembershipRecord, MembershipState, MembershipUpdate } from './membership.ts';
import type { Progress, Stage } from './progress-table.ts';
import type { Ring, RingMember } from './ring.ts';
import type { ChangeRequest, RingChange } from './ring-change.ts';

export function encodeMembershipState(state: MembershipState): Uint8Array<ArrayBuffer> {
  const writer = new ByteWriter();
  writeState(writer, state);
  return writer.take();
}

/** All nodes start from and report the same state, so they share one immutable copy. */
let lastDecoded: { readonly bytes: Uint8Array; readonly state: MembershipState } | null = null;

/** @throws {MalformedError} */
export function decodeMembershipState(bytes: Uint8Array): MembershipState {
  if (lastDecoded === null || !equalBytes(lastDecoded.bytes, bytes))
    lastDecoded = { bytes: new Uint8Array(bytes), state: readState(new ByteReader(bytes)) };
  return lastDecoded.state;
}

export function encodeMembershipRecord({ state, plan }: MembershipRecord): Uint8Array<ArrayBuffer> {
  const writer = new ByteWriter();
  writeState(writer, state);
  writer.varint(plan.length);
  for (const id of plan) writer.varint(id);
  return writer.take();
}

/** @throws {MalformedError} */
export function decodeMembershipRecord(bytes: Uint8Array): MembershipRecord {
  const reader = new ByteReader(bytes);
  const state = readState(reader);
  return { state, plan: readList(reader, () => reader.varint()) };
}

/** Updates are never stored, so their format may change. */
export function encodeMembershipUpdate(update: MembershipUpdate): Uint8Array<ArrayBuffer> {
  const { epoch, settled, changes, groups } = update;
  const writer = new ByteWriter();
  writer.varint(epoch);
  writeChanges(writer, changes);
  writer.varint(groups.length);
  for (const { progress, members } of groups) {
    writeProgress(writer, progress);
    writer.binaryString(members.toString(16));
  }
  if (settled !== null) {
    writeChanges(writer, settled.history);
    writer.raw(bytesOfRing(settled.ring));
  }
  return writer.take();
}

export function decodeMembershipUpdate(bytes: Uint8Array): MembershipUpdate {
  const reader = new ByteReader(bytes);
  const epoch = reader.varint();
  const changes = readList(reader, readChange);
  const groups = readList(reader, () => ({
    progress: readProgress(reader),
    members: BigInt(`0x${reader.binaryString()}`),
  }));
  const settled = reader.isAtEnd
    ? null
    : { history: readList(reader, readChange), ring: readRing(reader) };
  return { epoch, settled, changes, groups };
}

export function encodeRing(ring: Ring): Uint8Array<ArrayBuffer> {
  return bytesOfRing(ring).slice();
}

/** @throws {MalformedError} */
export function decodeRing(bytes: Uint8Array): Ring {
  return readRing(new ByteReader(bytes));
}

function writeState(writer: ByteWriter, state: MembershipState): void {
  const { ring, changes, history, progress } = state;
  writer.raw(bytesOfRing(ring));
  writeChanges(writer, changes);
  writeChanges(writer, history);
  writer.varint(progress.size);
  progress.forEach((own, member) => {
    writer.varint(member);
    writeProgress(writer, own);
  });
}

function readState(reader: ByteReader): MembershipState {
  const ring = readRing(reader);
  const changes = readList(reader, readChange);
  const history = readList(reader, readChange);
  const progress = new Map<ActorAddress, Progress>();
  for (let count = reader.varint(); count > 0; count--) {
    const member = reader.varint() as ActorAddress;
    if (member >= NODE_COUNT_MAX) throw new MalformedError('no such member');
    progress.set(member, readProgress(reader));
  }
  return { ring, changes, history, progress };
}

function writeProgress(writer: ByteWriter, progress: Progress): void {
  writer.varint(progress.epoch);
  writer.varint(progress.changeCount);
  writer.varint(progress.changeSum);
  writer.varint(progress.stage);
}

function readProgress(reader: ByteReader): Progress {
  return {
    epoch: reader.varint(),
    changeCount: reader.varint(),
    changeSum: reader.varint(),
    stage: reader.varint() as Stage,
  };
}

const bytesOfRing = memoize((ring: Ring) => {
  const writer = new ByteWriter();
  const { epoch, partitionCount, replicationFactor, hashSeed, members, owners } = ring;
  for (const number of [epoch, partitionCount, replicationFactor, hashSeed.high, hashSeed.low]) {
    writer.varint(number);
  }
  writer.varint(members.length);
  for (const member of members) writeMember(writer, member);
  for (const owner of owners) writer.uint16(owner);
  return writer.take();
});

/** The most recently decoded rings, newest first. */
let recentRings: readonly Ring[] = [];
const RECENT_RING_COUNT = 4;

function readRing(reader: ByteReader): Ring {
  const rest = reader.bytes.subarray(reader.offset, reader.end);
  for (const ring of recentRings) {
    const bytes = bytesOfRing(ring);
    if (!equalBytes(bytes, rest.subarray(0, bytes.length))) continue;
    reader.skip(bytes.length);
    return ring;
  }
  const ring = readNewRing(reader);
  recentRings = [ring, ...recentRings].slice(0, RECENT_RING_COUNT);
  return ring;
}

function readNewRing(reader: ByteReader): Ring {
  const [epoch, partitionCount, replicationFactor] = [
    reader.varint(),
    reader.varint(),
    reader.varint(),
  ];
  const hashSeed = { high: reader.varint(), low: reader.varint() };
  const members = Object.freeze(readList(reader, readMember));
  if (partitionCount * 2 > reader.remaining) throw new MalformedError('cut off');
  const owners = Uint16Array.from({ length: partitionCount }, () => reader.uint16());
  return Object.freeze({ epoch, partitionCount, replicationFactor, hashSeed, members, owners });
}

function writeMember(writer: ByteWriter, { address, id, weight, rack }: RingMember): void {
  writer.varint(address);
  writer.binaryString(id);
  writer.float64(weight);
  writer.binaryString(rack ?? '');
}

function readMember(reader: ByteReader): RingMember {
  const address = reader.varint() as ActorAddress;
  const [id, weight, rack] = [reader.binaryString(), reader.float64(), reader.binaryString()];
  return { address, id, weight, rack: rack === '' ? null : rack };
}

/** A change is stored with the index of its type in this array, so new types must be appended. */
const changeTypes = ['join', 'leave', 'depart', 'remove', 'adjust', 'exchange'] as const;

function writeChanges(writer: ByteWriter, changes: readonly RingChange[]): void {
  writer.varint(changes.length);
  for (const { id, issuer, issuedMs, request } of changes) {
    writer.varint(id);
    writer.varint(issuer);
    writer.float64(issuedMs);
    writeRequest(writer, request);
  }
}

/** Encodes a change request in the format that {@link readRequest} decodes. */
export function writeRequest(writer: ByteWriter, request: ChangeRequest): void {
  writer.uint8(changeTypes.indexOf(request.type));
  switch (request.type) {
    case 'join':
      return writeMember(writer, request.member);
    case 'leave':
    case 'depart':
    case 'remove':
      return writer.varint(request.address);
    case 'adjust':
      writer.varint(request.address);
      writer.float64(request.weight);
      return writer.binaryString(request.rack ?? '');
    case 'exchange':
      for (const partition of request.partitions) writer.varint(partition);
      return;
    default:
      return unreachable(request);
  }
}

function readChange(reader: ByteReader): RingChange {
  const [id, issuer] = [reader.varint(), reader.varint() as ActorAddress];
  const issuedMs = reader.float64();
  return { id, issuer, issuedMs, request: readRequest(reader) };
}

/** @throws {MalformedError} */
export function readRequest(reader: ByteReader): ChangeRequest {
  const type = changeTypes[reader.uint8()];
  switch (type) {
    case 'join':
      return { type, member: readMember(reader) };
    case 'leave':
    case 'depart':
    case 'remove':
      return { type, address: reader.varint() as ActorAddress };
    case 'adjust': {
      const [address, weight] = [reader.varint() as ActorAddress, reader.float64()];
      const rack = reader.binaryString();
      return { type, address, weight, rack: rack === '' ? null : rack };
    }
    case 'exchange':
      return {
        type,
        partitions: [reader.varint() as PartitionId, reader.varint() as PartitionId],
      };
    case undefined:
      throw new MalformedError('no such change');
    default:
      return unreachable(type);
  }
}

function readList<T>(reader: ByteReader, read: (reader: ByteReader) => T): T[] {
  const count = reader.varint();
  // Each element takes at least one byte, so this check keeps a corrupt count from allocating a
  // huge array.
  if (count > reader.remaining) throw new MalformedError('cut off');
  return Array.from({ length: count }, () => read(reader));
}
