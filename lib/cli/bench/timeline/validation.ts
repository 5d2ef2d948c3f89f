/** Checks a timeline against a cluster before the run, without changing the cluster. */

import { resolveCommand } from '../../../../workers/internal.ts';
import type { ActorAddress } from '../../../core/base/address.ts';
import { shorten } from '../../../core/base/check.ts';
import { checkDiskDelay } from '../../../core/config/disk-delay.ts';
import type { Durability } from '../../../core/config/durability.ts';
import { InputError } from '../../../terminal/exit.ts';
import { checkLocalPath } from '../../../terminal/local-paths.ts';
import type { ReplTarget } from '../../repl/command.ts';
import { parseDiskDelay, parseGroups } from '../../repl/parse.ts';
import { createRepl } from '../../repl/repl.ts';
import { parseSettings } from '../../repl/settings.ts';
import { actionOf, ClusterState, isRingChange } from './cluster-state.ts';
import { eventError, type TimelineEvent } from './events.ts';

/** @throws {InputError} if an event is not before the end of the run */
export function checkTimes(events: readonly TimelineEvent[], durationSeconds: number): void {
  const late = events.find(({ atSeconds }) => atSeconds >= durationSeconds);
  if (late === undefined) return;
  throw new InputError(
    `${late.origin}: The event is at ${late.atSeconds} s, but the run ends at ${durationSeconds} s. Move the event, or set a longer --duration.`,
  );
}

/** @throws {InputError} if an event names an unknown node, has invalid settings, or cannot succeed */
export async function checkEvents(
  events: readonly TimelineEvent[],
  target: ReplTarget,
  durability: Durability,
): Promise<void> {
  const state = new ClusterState(target.nodeIds);
  // While a plan is open, the REPL validates ring changes without starting them.
  const planner = createRepl(target);
  await planner.execute('plan');
  for (const event of events) {
    try {
      checkNodes(event, state);
      checkOrder(event, state);
      if (event.name === 'backup') checkLocalPath(event.words[0]!);
      if (event.name === 'slow-disk') checkDiskDelay(parseDiskDelay(event.words[1]!), durability);
      checkNetworkFault(event, [...state.nodeIds]);
      // The planner sees the cluster as it is now, so it would reject removing a node that an
      // earlier event kills, or adding a node again after it has left.
      const isRejoin = event.newNodeIds.some((id) => state.departing.has(id));
      if (isRingChange(event) && event.name !== 'remove' && !isRejoin) {
        await planner.execute(event.command);
      }
    } catch (error) {
      throw eventError(event.origin, error);
    }
    state.apply(event);
  }
  if (state.isPlanOpen) {
    const { origin } = events.findLast(({ name }) => name === 'plan')!;
    throw new InputError(`${origin}: The plan is never committed. Add a \`commit\` event.`);
  }
}

function checkNodes({ nodeIds }: TimelineEvent, state: ClusterState): void {
  const unknown = nodeIds.find((id) => !state.nodeIds.has(id));
  if (unknown === undefined) return;
  throw new InputError(
    `The cluster has no node ${JSON.stringify(shorten(unknown))} at that time. Use one of ${[...state.nodeIds].join(', ')}, or add the node with an earlier \`join\`.`,
  );
}

/** Rejects a command that depends on an earlier event which the timeline does not have. */
function checkOrder(event: TimelineEvent, state: ClusterState): void {
  const name = actionOf(event);
  const [id = ''] = event.words;
  if ((name === 'freeze' || name === 'thaw') && state.down.has(id)) {
    throw new InputError(`Node ${id} is down at that time. Add an earlier \`restart ${id}\`.`);
  }
  if (name === 'remove' && !state.down.has(id)) {
    throw new InputError(
      `Node ${id} is running at that time. Add an earlier \`kill ${id}\`, or use \`leave ${id}\`.`,
    );
  }
  if (name === 'commit' && !state.isPlanOpen) {
    throw new InputError('There is no plan at that time. Add an earlier `plan` event.');
  }
  if (!['pause', 'resume', 'cancel'].includes(name)) return;
  if (event.words.length > 0) {
    throw new InputError(
      `A timeline cannot control single transfers. Use \`${name}\` without arguments for the whole ring change.`,
    );
  }
  if (!state.hasRingChange) {
    throw new InputError(
      `There is no ring change to ${name} at that time. Add an earlier event such as \`join f\`.`,
    );
  }
}

function checkNetworkFault({ name, words }: TimelineEvent, nodeIds: readonly string[]): void {
  const addressOf = (id: string) => nodeIds.indexOf(id) as ActorAddress;
  if (name === 'partition') {
    const groups = parseGroups(words[0]!).map((ids) => ids.map(addressOf));
    const twice = groups.flat().find((address, index, all) => all.indexOf(address) !== index);
    if (twice !== undefined) {
      throw new InputError(`Node ${nodeIds[twice]} appears twice. Put it in only one group.`);
    }
  } else if (name === 'link') {
    const [source, target] = [addressOf(words[0]!), addressOf(words[1]!)];
    const settings = parseSettings(words[2]!);
    resolveCommand({ type: 'set-link', source, target, settings }, nodeIds.length);
  }
}
