/**
 * A checker for the writes of several processes to shared maps. An acknowledged write must appear
 * exactly once, a rejected write never, and any other write at most once.
 */
import type { Outcome } from '../supervisor/ack-log.ts';

const adjectives = { stored: 'acknowledged', refused: 'rejected', unknown: 'in-doubt' };

/**
 * The lists of a round. Each change appends its ID to one list, or to two lists in a transaction.
 */
export type Lists = Readonly<Record<string, readonly string[]>>;

export class ListChecker {
  private readonly outcomes = new Map<string, Outcome>();
  /** The IDs of the changes that were attempted on each list. */
  private readonly changes = new Map<string, string[]>();
  storedCount = 0;
  unknownCount = 0;

  /** Processes a line from a `ListWriter`. Returns `false` for any other line. */
  note(line: string): boolean {
    const [word, id, ...lists] = line.split(' ') as [string, string, ...string[]];
    if (word === 'try') this.try(id, lists);
    else if (word === 'stored' || word === 'refused' || word === 'unknown') this.end(id, word);
    else return false;
    return true;
  }

  outcomeOf(id: string): Outcome {
    return this.outcomes.get(id) ?? 'unknown';
  }

  private try(id: string, lists: readonly string[]): void {
    this.outcomes.set(id, 'unknown');
    this.unknownCount++;
    for (const list of lists) {
      const ids = this.changes.get(list);
      if (ids === undefined) this.changes.set(list, [id]);
      else ids.push(id);
    }
  }

  private end(id: string, outcome: Outcome): void {
    this.outcomes.set(id, outcome);
    if (outcome === 'unknown') return;
    this.unknownCount--;
    if (outcome === 'stored') this.storedCount++;
  }

  /** Checks the lists of a round, and returns the problems found. */
  check(round: string, lists: Lists): string[] {
    const problems: string[] = [];
    const halves = new Map<string, number>();
    const tried = [...this.changes].filter(([list]) => list.startsWith(round));
    for (const [list, ids] of tried) {
      const counts = new Map<string, number>();
      for (const id of lists[list] ?? []) counts.set(id, (counts.get(id) ?? 0) + 1);
      for (const id of ids) {
        const count = counts.get(id) ?? 0;
        counts.delete(id);
        const outcome = this.outcomes.get(id)!;
        const isRight =
          outcome === 'unknown' ? count <= 1 : count === (outcome === 'stored' ? 1 : 0);
        if (!isRight)
          problems.push(`list ${list} has the ${adjectives[outcome]} write ${id} ${count} times`);
        halves.set(id, (halves.get(id) ?? 0) + (count === 0 ? 1 : -1));
      }
      for (const id of counts.keys())
        problems.push(`list ${list} has ${id}, which was never written`);
    }
    for (const [id, sum] of halves) {
      if (sum === 0) problems.push(`transaction ${id} was applied partially`);
    }
    return problems;
  }
}
