/** A probe with which a test chooses coordinators and replicas, and checks which states it reached. */
import type { ActorAddress } from '../../../lib/core/base/address.ts';
import type { Probe } from '../../../lib/core/runtime/actor.ts';

export class ScriptedProbe implements Probe {
  /** The nodes to choose, best first. If none is a candidate, the first candidate is chosen. */
  preferred: readonly ActorAddress[] = [];
  /** The IDs of the rare states that have occurred. */
  readonly reached = new Set<string>();

  buggify(): boolean {
    return false;
  }

  sometimes(id: string, condition: boolean): void {
    if (condition) this.reached.add(id);
  }

  choose(candidates: readonly ActorAddress[]): ActorAddress {
    return this.preferred.find((node) => candidates.includes(node)) ?? candidates[0]!;
  }
}
