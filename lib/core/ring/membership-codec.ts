/**
 * The binary encoding of the ring and the membership state, which is used in messages and in a
 * node's store. Stored data must remain readable, so the format may be extended but not changed.
 */
import type { ActorAddress, PartitionId } from '../base/address.ts';
import { unreachable } from '../base/assert.ts';
import { ByteReader, ByteWriter, MalformedError } from '../base/bytes.ts';
import type { MembershipRecord, MembershipState, Progress, Stage } from './membership.ts';
import type { Ring, RingMember } from './ring.ts';
import type { ChangeRequest, RingChange } from './ring-change.ts';

export function encodeMembershipState(state: MembershipState): Uint8Array<ArrayBuffer> {
  const writer = new ByteWriter();
  writeState(writer, state);
  return writer.take();
}

/** @throws {MalformedError} */
export function decodeMembershipState(bytes: Uint8Array): MembershipState {
  return readState(new ByteReader(bytes));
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

export function encodeRing(ring: Ring): Uint8Array<ArrayBuffer> {
  const writer = new ByteWriter();
  writeRing(writer, ring);
  return writer.take();
}

/** @throws {MalformedError} */
export function decodeRing(bytes: Uint8Array): Ring {
  return readRing(new ByteReader(bytes));
}

function writeState(writer: ByteWriter, state: MembershipState): void {
  const { ring, changes, history, progress } = state;
  writeRing(writer, ring);
  for (const list of [changes, history]) {
    writer.varint(list.length);
    for (const change of list) writeChange(writer, change);
  }
  writer.varint(progress.size);
  for (const [member, { epoch, changeCount, changeSum, stage }] of progress) {
    for (const number of [member, epoch, changeCount, changeSum, stage]) writer.varint(number);
  }
}

function readState(reader: ByteReader): MembershipState {
  const ring = readRing(reader);
  const changes = readList(reader, readChange);
  const history = readList(reader, readChange);
  const progress = readList(reader, (): [ActorAddress, Progress] => {
    const member = reader.varint() as ActorAddress;
    const [epoch, changeCount, changeSum] = [reader.varint(), reader.varint(), reader.varint()];
    return [member, { epoch, changeCount, changeSum, stage: reader.varint() as Stage }];
  });
  return { ring, changes, history, progress: new Map(progress) };
}

function writeRing(writer: ByteWriter, ring: Ring): void {
  const { epoch, partitionCount, replicationFactor, hashSeed, members, owners } = ring;
  for (const number of [epoch, partitionCount, replicationFactor, hashSeed.high, hashSeed.low]) {
    writer.varint(number);
  }
  writer.varint(members.length);
  for (const member of members) writeMember(writer, member);
  for (const owner of owners) writer.uint16(owner);
}

function readRing(reader: ByteReader): Ring {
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

function writeChange(writer: ByteWriter, { id, issuer, issuedMs, request }: RingChange): void {
  writer.varint(id);
  writer.varint(issuer);
  writer.float64(issuedMs);
  writeRequest(writer, request);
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
