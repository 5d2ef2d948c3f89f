/**
 * Tracks the effects of a timeline's commands on a cluster. It is used to check a timeline before the
 * run, and to find the faults that remain after the run.
 */
import { type ParsedCommand, parseDiskDelay } from '../../repl/parse.ts';

export class ClusterState {
  /** The nodes that later commands may name. A node that is leaving still counts. */
  readonly nodeIds: Set<string>;
  /** The nodes that `leave`, `replace` or `remove` takes out of the cluster. */
  readonly departing = new Set<string>();
  readonly down = new Set<string>();
  readonly frozen = new Set<string>();
  readonly slowDisks = new Set<string>();
  hasNetworkFaults = false;
  hasRingChange = false;
  isRingChangePaused = false;
  isPlanOpen = false;

  constructor(nodeIds: readonly string[]) {
    this.nodeIds = new Set(nodeIds);
  }

  apply(command: ParsedCommand): void {
    const id = command.words[0] ?? '';
    for (const added of command.newNodeIds) {
      this.nodeIds.add(added);
      this.departing.delete(added);
      this.down.delete(added);
      this.slowDisks.delete(added);
    }
    const name = actionOf(command);
    if (['kill', 'wipe', 'restart', 'thaw'].includes(name)) this.frozen.delete(id);
    if (['leave', 'replace', 'remove'].includes(name)) this.departing.add(id);
    if (isRingChange(command) || name === 'commit') this.hasRingChange = true;
    if (name === 'kill' || name === 'wipe') this.down.add(id);
    else if (name === 'restart') this.down.delete(id);
    else if (name === 'freeze') this.frozen.add(id);
    else if (name === 'slow-disk' && parseDiskDelay(command.words[1]!) > 0) this.slowDisks.add(id);
    else if (name === 'slow-disk') this.slowDisks.delete(id);
    else if (name === 'partition' || name === 'link') this.hasNetworkFaults = true;
    else if (name === 'heal') this.hasNetworkFaults = false;
    else if (name === 'pause') this.isRingChangePaused = true;
    else if (name === 'resume' || name === 'cancel') this.isRingChangePaused = false;
    else if (name === 'plan' || name === 'commit') this.isPlanOpen = name === 'plan';
  }
}

/** Returns the name of a command, except that `pause NODE` is `freeze` and `resume NODE` is `thaw`. */
export function actionOf({ name, words }: ParsedCommand): string {
  if (words.length !== 1) return name;
  return name === 'pause' ? 'freeze' : name === 'resume' ? 'thaw' : name;
}

export function isRingChange({ name }: ParsedCommand): boolean {
  return ['join', 'leave', 'replace', 'remove', 'weight', 'rack'].includes(name);
}
