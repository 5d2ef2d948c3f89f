/**
 * A checker for bucket writes. It records each attempted write, the earlier writes that it
 * replaced, and its outcome. From that history it derives what a later read may return and what it
 * must return.
 */
import type { WriteId } from './marked-values.ts';

interface Attempt {
  readonly key: string;
  /** The writes that the writer had read, which this write replaces. */
  readonly seen: readonly WriteId[];
  /** The write's outcome. `unknown` means that it may or may not have been applied. */
  outcome: 'stored' | 'refused' | 'unknown';
}

export class WriteLog {
  private readonly attempts = new Map<WriteId, Attempt>();
  private readonly idsByKey = new Map<string, WriteId[]>();
  /** The number of acknowledged writes. */
  storedCount = 0;

  get keys(): string[] {
    return [...this.idsByKey.keys()];
  }

  try(id: WriteId, key: string, seen: readonly WriteId[]): void {
    this.attempts.set(id, { key, seen, outcome: 'unknown' });
    const ids = this.idsByKey.get(key);
    if (ids === undefined) this.idsByKey.set(key, [id]);
    else ids.push(id);
  }

  end(id: WriteId, outcome: 'stored' | 'refused'): void {
    this.attempts.get(id)!.outcome = outcome;
    if (outcome === 'stored') this.storedCount++;
  }

  /**
   * Checks the writes that a read of a key returned. Reports writes that cannot have been applied,
   * and acknowledged writes that were lost.
   */
  check(key: string, found: readonly WriteId[]): string[] {
    const invented = found.filter((id) => !this.isPossible(id, key));
    const covered = this.withAllSeen(found);
    const lost = (this.idsByKey.get(key) ?? []).filter(
      (id) => this.attempts.get(id)!.outcome === 'stored' && !covered.has(id),
    );
    return [
      ...invented.map((id) => `${key}: ${id} was never written`),
      ...lost.map((id) => `${key}: ${id} is lost, found ${found.join(' ') || 'nothing'}`),
    ];
  }

  /** Returns true if the write was made to this key and may have been applied. */
  isPossible(id: WriteId, key: string): boolean {
    const attempt = this.attempts.get(id);
    return attempt !== undefined && attempt.key === key && attempt.outcome !== 'refused';
  }

  /** Returns these writes together with all writes that they replaced, transitively. */
  private withAllSeen(ids: readonly WriteId[]): Set<WriteId> {
    const covered = new Set<WriteId>();
    const waiting = [...ids];
    for (let id = waiting.pop(); id !== undefined; id = waiting.pop()) {
      if (covered.has(id)) continue;
      covered.add(id);
      waiting.push(...(this.attempts.get(id)?.seen ?? []));
    }
    return covered;
  }
}
