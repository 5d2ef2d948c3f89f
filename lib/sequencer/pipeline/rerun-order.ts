/**
 * Keeps the changes of each key in the order of their calls, although a withdrawn change has already released its
 * locks. It is listed here until it is staged again, and so is every later change that has had to make way for it.
 *
 * Invariant: a change waits only for earlier calls, and holds no lock meanwhile.
 */
import type { RecordKey } from '../../core/base/address.ts';
import { firstIndexOf } from '../../core/base/search.ts';
import { NONE, type Turn } from './batch.ts';

export class RerunOrder {
  private readonly byKey = new Map<RecordKey, Turn[]>();
  /** The listed changes, with the functions that resume those which are waiting. */
  private readonly listed = new Map<Turn, (() => void) | null>();
  /** The changes that have become the first of a key, while {@link remove} resumes them. */
  private readonly firsts: Turn[] = [];

  add(turn: Turn, resume: (() => void) | null = null): void {
    for (const key of this.listed.has(turn) ? NONE : turn.keys) {
      const turns = this.byKey.get(key) ?? [];
      turns.splice(
        firstIndexOf(turns, ({ rank }) => rank > turn.rank),
        0,
        turn,
      );
      this.byKey.set(key, turns);
    }
    this.listed.set(turn, resume);
  }

  /** True if an earlier change of one of the keys must be staged first. */
  isBlocked({ rank, keys }: Turn): boolean {
    return (
      this.listed.size > 0 && keys.some((key) => (this.byKey.get(key)?.[0]?.rank ?? rank) < rank)
    );
  }

  remove(turn: Turn): void {
    if (this.listed.size === 0 || !this.listed.delete(turn)) return;
    const { firsts } = this;
    const isNested = firsts.length > 0;
    for (const key of turn.keys) {
      const turns = this.byKey.get(key)!;
      turns.splice(turns.indexOf(turn), 1);
      if (turns.length === 0) this.byKey.delete(key);
      else firsts.push(turns[0]!);
    }
    // A resumed change may end at once. The outer loop then resumes the next, which avoids a stack overflow.
    if (isNested) return;
    for (const first of firsts) if (!this.isBlocked(first)) this.listed.get(first)?.();
    firsts.length = 0;
  }
}
