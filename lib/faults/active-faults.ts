/** Tracks which faults a series of events has left active. */
import { type Fault, isOfNetwork } from './fault.ts';

export class ActiveFaults {
  readonly down = new Set<string>();
  readonly frozen = new Set<string>();
  readonly slowDisks = new Set<string>();
  readonly skewed = new Set<string>();
  hasNetworkFaults = false;

  /** @param ids The victims of the fault, with zones replaced by their nodes. */
  add(fault: Fault, ids: readonly string[]): void {
    const { type } = fault;
    if (isOfNetwork(fault) || type === 'heal') this.hasNetworkFaults = type !== 'heal';
    const mark = (set: Set<string>, isActive: boolean): void => {
      for (const id of ids) set[isActive ? 'add' : 'delete'](id);
    };
    if (type === 'slow-disk') mark(this.slowDisks, fault.ms > 0);
    else if (type === 'skew') mark(this.skewed, fault.ms !== 0);
    else mark(this.frozen, type === 'freeze');
    if (type === 'kill' || type === 'wipe' || type === 'restart')
      mark(this.down, type !== 'restart');
  }

  /** Forgets the faults of a node that has been added again. */
  forget(id: string): void {
    this.down.delete(id);
    this.slowDisks.delete(id);
    this.skewed.delete(id);
  }

  /** Forgets all faults. They end with the host, which keeps them in memory. */
  clear(): void {
    for (const set of [this.down, this.frozen, this.slowDisks, this.skewed]) set.clear();
    this.hasNetworkFaults = false;
  }
}
