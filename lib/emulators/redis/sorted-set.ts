/**
 * A sorted set in its stored form, which is that of `encodeFields` with scores as values. A command finds its members
 * by their offsets, and a change copies the bytes between them, so neither creates an object for each member.
 *
 * Invariant: the members are in the order of their scores, and then of their names. The stored format does not
 * require that order, and releases up to 0.11.0 did not write it, so {@link SortedSet.of} sorts such a value.
 */
import { firstIndexWhere } from '../../core/base/search.ts';
import { encodeFields, LENGTH_BYTES } from './stored-value.ts';

export interface Member {
  /** A binary string. */
  readonly name: string;
  readonly score: number;
}

/** The ranks from `from` (inclusive) to `to` (exclusive). */
export interface Ranks {
  readonly from: number;
  readonly to: number;
}

const SCORE_BYTES = 8;
/** The size of what follows a member's name. */
const TAIL_BYTES = LENGTH_BYTES + SCORE_BYTES;
/** A search by name hashes the last bytes of each name, because the first ones are often the same. */
const HASHED_BYTES = 8;

export class SortedSet {
  readonly size: number;
  private readonly bytes: Buffer;
  private readonly view: DataView;
  /** The offset of each member, followed by the length of the bytes. */
  private readonly starts: Uint32Array;

  private constructor({ buffer, byteOffset, length }: Uint8Array) {
    const view = new DataView(buffer, byteOffset, length);
    const starts = new Uint32Array(Math.floor(length / (LENGTH_BYTES + TAIL_BYTES)) + 1);
    let size = 0;
    for (let at = 0; at < length; starts[++size] = at)
      at += LENGTH_BYTES + view.getUint32(at) + TAIL_BYTES;
    this.size = size;
    this.bytes = Buffer.from(buffer, byteOffset, length);
    this.view = view;
    this.starts = starts;
  }

  /** Opens a stored value, whose members may be in any order. */
  static of(stored: Uint8Array): SortedSet {
    const set = new SortedSet(stored);
    return set.isInOrder() ? set : SortedSet.from(set.slice({ from: 0, to: set.size }));
  }

  private static from(members: readonly Member[]): SortedSet {
    const scores = Buffer.alloc(SCORE_BYTES * members.length);
    const fields = members.toSorted(compareMembers).map(({ name, score }, rank) => {
      const end = scores.writeDoubleBE(score, SCORE_BYTES * rank);
      return [name, scores.subarray(end - SCORE_BYTES, end)] as const;
    });
    return new SortedSet(encodeFields(fields));
  }

  scoreAt(rank: number): number {
    return this.view.getFloat64(this.starts[rank + 1]! - SCORE_BYTES);
  }

  slice({ from, to }: Ranks): Member[] {
    return Array.from({ length: to - from }, (_, index) => this.memberAt(from + index));
  }

  /** Returns the first rank whose score satisfies a monotonic condition, or the size if there is none. */
  firstRankWhere(isAfter: (score: number) => boolean): number {
    return firstIndexWhere(this.size, (rank) => isAfter(this.scoreAt(rank)));
  }

  /** Returns the ranks of those names that are members. It passes the set once for any number of names. */
  ranksOf(names: readonly Buffer[]): Map<string, number> {
    const { bytes, size } = this;
    const wanted = new Set(names.map((name) => name.toString('latin1')));
    const hashes = new Set(names.map((name) => hashOf(name, 0, name.length)));
    const ranks = new Map<string, number>();
    for (let rank = 0; rank < size && ranks.size < wanted.size; rank++) {
      if (!hashes.has(hashOf(bytes, this.nameStart(rank), this.nameEnd(rank)))) continue;
      const { name } = this.memberAt(rank);
      if (wanted.has(name)) ranks.set(name, rank);
    }
    return ranks;
  }

  /**
   * Returns the stored form of a changed set.
   *
   * @param removed Ranges that do not overlap.
   * @param added Members whose names are distinct, and are either new or removed.
   */
  rewrite(removed: readonly Ranks[], added: readonly Member[]): Uint8Array {
    const { bytes, starts, size } = this;
    const others = SortedSet.from(added);
    const edits = removed.map(({ from, to }) => ({ from, to, inserted: -1 }));
    for (let inserted = 0; inserted < others.size; inserted++) {
      const member = others.memberAt(inserted);
      const rank = firstIndexWhere(size, (at) => compareMembers(this.memberAt(at), member) > 0);
      edits.push({ from: rank, to: rank, inserted });
    }
    edits.sort((one, other) => one.from - other.from);
    const removedBytes = removed.reduce(
      (sum, { from, to }) => sum + starts[to]! - starts[from]!,
      0,
    );
    const result = Buffer.allocUnsafeSlow(bytes.length - removedBytes + others.bytes.length);
    let [length, next] = [0, 0];
    for (const { from, to, inserted } of edits) {
      length += this.copy(next, from, result, length);
      if (inserted >= 0) length += others.copy(inserted, inserted + 1, result, length);
      next = Math.max(next, to);
    }
    this.copy(next, size, result, length);
    return result;
  }

  /** Copies the members between two ranks, and returns the number of their bytes. */
  private copy(from: number, to: number, target: Buffer, at: number): number {
    return from < to ? this.bytes.copy(target, at, this.starts[from], this.starts[to]) : 0;
  }

  private memberAt(rank: number): Member {
    const name = this.bytes.toString('latin1', this.nameStart(rank), this.nameEnd(rank));
    return { name, score: this.scoreAt(rank) };
  }

  private nameStart(rank: number): number {
    return this.starts[rank]! + LENGTH_BYTES;
  }

  private nameEnd(rank: number): number {
    return this.starts[rank + 1]! - TAIL_BYTES;
  }

  private isInOrder(): boolean {
    for (let rank = 1; rank < this.size; rank++) {
      const [before, score] = [this.scoreAt(rank - 1), this.scoreAt(rank)];
      if (before > score || (before === score && !this.hasGreaterName(rank))) return false;
    }
    return true;
  }

  /** Compares the name at a rank with the previous one. A native comparison would cost more than these few bytes. */
  private hasGreaterName(rank: number): boolean {
    const { bytes } = this;
    const [previousEnd, end] = [this.nameEnd(rank - 1), this.nameEnd(rank)];
    for (
      let previous = this.nameStart(rank - 1), at = this.nameStart(rank);
      at < end;
      previous++, at++
    ) {
      if (previous === previousEnd) return true;
      if (bytes[at] !== bytes[previous]) return bytes[at]! > bytes[previous]!;
    }
    return false;
  }
}

function compareMembers(one: Member, other: Member): number {
  return one.score - other.score || (one.name < other.name ? -1 : 1);
}

/** Returns a hash that V8 stores as a small integer. */
function hashOf(bytes: Uint8Array, start: number, end: number): number {
  let hash = end - start;
  for (let at = Math.max(start, end - HASHED_BYTES); at < end; at++)
    hash = (Math.imul(hash, 31) + bytes[at]!) & 0x3fffffff;
  return hash;
}
