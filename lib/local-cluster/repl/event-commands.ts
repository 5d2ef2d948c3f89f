/** The REPL commands that print the event log: `events`, and `corrupt` for the repair that it causes. */
import { setTimeout as sleep } from 'node:timers/promises';
import { LIST_LENGTH_MAX } from '../../core/base/short-list.ts';
import { applyFault } from '../../faults/apply-fault.ts';
import { FaultTimeline } from '../../faults/fault-timeline.ts';
import { topologyOf } from '../../faults/topology.ts';
import type { LoggedEvent, TimedEvent } from '../../simulator/internal.ts';
import { clockTimeOf } from '../history/explanation.ts';
import { describeEvent, describeEvents } from '../web-ui/event-text.ts';
import { listZones } from '../web-ui/topology.ts';
import { type ReplCommand, type ReplTarget, usageError } from './command.ts';

const SHOWN_COUNT_MAX = 50;

/** How long `corrupt` waits for the repair of each node. */
const REPAIR_WAIT_MS = 10_000;
const POLL_MS = 20;

export function eventsCommand(target: ReplTarget): ReplCommand {
  const usage = '[timeline]';
  return {
    usage,
    about:
      'show the latest entries of the event log, or print its faults as a file for `ringlet bench --timeline`',
    async run(format) {
      const { earlier, stop } = target.events.follow(() => {});
      stop();
      if (format !== undefined) {
        if (format !== 'timeline') throw usageError('events', usage);
        const text = timelineOf(earlier);
        return { text, result: text };
      }
      const zones = target.nodeIds.length > LIST_LENGTH_MAX ? listZones(target.ring().members) : [];
      const lines = describeEvents(
        earlier.filter(isShown),
        zones,
        ({ atMs }) => `${clockTimeOf(atMs)}  `,
      ).slice(-SHOWN_COUNT_MAX);
      const result = formatEvents(earlier).slice(-SHOWN_COUNT_MAX);
      return { text: lines.length > 0 ? lines : ['No events in this session.'], result };
    },
  };
}

/** Events that a timeline cannot repeat become comments, except for those of the cluster's start. */
function timelineOf(events: readonly TimedEvent[]): string[] {
  const timeline = new FaultTimeline();
  const first = events.findIndex(({ type }) => type !== 'up' && type !== 'store');
  const lines = events.slice(first).flatMap((event) => {
    const own = timeline.linesOf(event);
    return own.length > 0 || event.type === 'store' ? own : `# ${describeEvent(event, [])}`;
  });
  return first < 0 ? ['# No faults are recorded.'] : lines;
}

export function corruptCommand(target: ReplTarget): ReplCommand {
  return {
    usage: 'NODES',
    about: "destroy a page of each node's file, and show the salvage and repair",
    async run(nodes) {
      const ids = topologyOf(target).select(nodes!);
      const text: string[] = [];
      for (const id of ids) text.push(...(await corruptNode(target, id)));
      return { text, result: `${ids.join(', ')} corrupted` };
    },
  };
}

/** Corrupts a node, waits for its repair, and returns the lines that describe what happened. */
async function corruptNode(target: ReplTarget, id: string): Promise<string[]> {
  const events: LoggedEvent[] = [];
  const { stop } = target.events.follow((event) => {
    if ('node' in event && event.node === id) events.push(event);
  });
  const node = target.node(id);
  const isSettled = () => ['repaired', 'records-lost'].includes(events.at(-1)?.type ?? '');
  try {
    await applyFault({ type: 'corrupt', names: [id] }, target);
    const endMs = performance.now() + REPAIR_WAIT_MS;
    do await sleep(POLL_MS);
    while (node.isUp && !isSettled() && performance.now() < endMs);
  } finally {
    stop();
  }
  if (isSettled()) return formatEvents(events);
  const outlook = node.isUp
    ? `Node ${id} is not repaired yet. Check that the other nodes are up and reachable.`
    : `Use \`restart ${id}\` to salvage the file, and \`events\` to see the repair.`;
  return [...formatEvents(events), outlook];
}

function formatEvents(events: readonly LoggedEvent[]): string[] {
  return events.filter(isShown).map((event) => describeEvent(event, []));
}

function isShown(event: LoggedEvent): boolean {
  return event.type !== 'store' || event.detail !== '';
}
