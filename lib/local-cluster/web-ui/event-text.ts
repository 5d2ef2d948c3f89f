/** The text with which the event log describes a cluster event or a fault. */

import { LIST_LENGTH_MAX } from '../../core/base/short-list.ts';
import type { LoggedEvent } from '../../simulator/internal.ts';
import type { LinkSettings } from '../../simulator.ts';
import { nameNodes, nameSides, type Zone } from './topology.ts';

type Link = Extract<LoggedEvent, { links: unknown }>['links'][number];

/** The maximum number of groups of links that an entry names. The other links are only counted. */
const LINK_GROUP_COUNT_MAX = 6;

const linkChanges = {
  'reset-link': 'Link settings removed',
  block: 'Links blocked',
  unblock: 'Links unblocked',
  hold: 'Messages held',
  release: 'Messages released',
} as const;

/** Describes events in order. A long run of the same event on different nodes becomes one line. */
export function describeEvents<Event extends LoggedEvent>(
  events: readonly Event[],
  zones: readonly Zone[],
  prefixOf: (event: Event) => string = () => '',
): string[] {
  const runs: Event[][] = [];
  for (const event of events) {
    const run = runs.at(-1);
    if (run !== undefined && isRepeatOf(run, event)) run.push(event);
    else runs.push([event]);
  }
  return runs.flatMap((run) => {
    if (run.length <= LIST_LENGTH_MAX)
      return run.map((event) => prefixOf(event) + describeEvent(event, zones));
    const ids = run.flatMap((event) => ('node' in event ? event.node : []));
    const subject = `of ${ids.length} nodes (${nameNodes(ids, zones)})`;
    return (
      prefixOf(run[0]!) +
      templateOf(run[0]!)!.replace(
        /node \*/i,
        (_, index) => `${index === 0 ? 'Each' : 'each'} ${subject}`,
      )
    );
  });
}

/** True if an event repeats the first one of a run, on a node that is not yet in the run. */
export function isRepeatOf(run: readonly LoggedEvent[], event: LoggedEvent): boolean {
  if (!('node' in event) || run[0]?.type !== event.type) return false;
  const template = templateOf(event);
  const isNew = run.every((other) => 'node' in other && other.node !== event.node);
  return isNew && template !== null && template === templateOf(run[0]);
}

/** Returns an event's text with `*` in place of its node, or `null` if the text names no node. */
function templateOf(event: LoggedEvent): string | null {
  const text = 'node' in event ? describeEvent({ ...event, node: '*' }, []) : '';
  return /node \*/i.test(text) ? text : null;
}

export function describeEvent(event: LoggedEvent, zones: readonly Zone[]): string {
  switch (event.type) {
    case 'up':
      return `Node ${event.node} is up (store status: ${event.reason})`;
    case 'down':
      return `Node ${event.node} is down: ${event.reason}`;
    case 'store':
      return `Node ${event.node} opened its store with status “${event.status}”: ${event.detail}`;
    case 'copies':
      return `Bucket ${event.bucket}: ${event.reason}`;
    case 'folder':
      return `Data directory ${event.folder}: ${event.detail || 'available again'}`;
    case 'disks':
    case 'voided':
      return event.detail;
    case 'wipe':
      return `Node ${event.node} was wiped`;
    case 'corrupt':
      return `A page in the file of node ${event.node} was corrupted`;
    case 'repaired':
      return `Node ${event.node} is repaired: it has recovered all records that salvage could not read`;
    case 'records-lost':
      return `Node ${event.node} has lost records that no other node can restore: stop the cluster and run \`ringlet recover\` to review them`;
    case 'pause':
      return `Node ${event.node} is paused (frozen)`;
    case 'resume':
      return `Node ${event.node} has resumed`;
    case 'slow-disk':
      return event.ms === 0
        ? `Node ${event.node} no longer has a slow disk`
        : `Node ${event.node} has a slow disk: +${event.ms} ms per fsync`;
    case 'skew-clock':
      return event.ms === 0
        ? `Node ${event.node} no longer has clock skew`
        : `Node ${event.node} has clock skew: ${Math.abs(event.ms)} ms ${event.ms > 0 ? 'ahead' : 'behind'}`;
    case 'partition':
      return event.groups.length === 0
        ? 'Network partition removed'
        : `Network partition: ${nameSides(event.groups, zones)}`;
    case 'set-link':
      return `Links set to ${describeSettings(event.settings)}: ${describeLinks(event.links, zones)}`;
    case 'set-default':
      return `All links set to ${describeSettings(event.settings)}`;
    case 'reset-default':
      return 'Default link settings removed';
    case 'rule':
      return `Message rule “${event.id}”: ${describeRule(event, zones)}`;
    case 'remove-rule':
      return `Message rule “${event.id}” removed`;
    case 'heal':
      return 'Network healed';
    case 'failover':
      return 'The cluster has a new host process, which has none of the injected faults';
    case 'request-faults':
      return event.description === ''
        ? 'Request faults removed'
        : `Request faults: ${event.description}`;
    default:
      return `${linkChanges[event.type]}: ${describeLinks(event.links, zones)}`;
  }
}

function describeSettings(settings: Partial<LinkSettings> = {}): string {
  const pairs = Object.entries(settings).map(([name, value]) => `${name}=${value}`);
  return pairs.join(' ') || 'no delay or loss';
}

function describeRule(
  { verdict, probability, kinds, from, to }: Extract<LoggedEvent, { type: 'rule' }>,
  zones: readonly Zone[],
): string {
  return [
    `${verdict.type} ${kinds?.join(', ') ?? 'all'} messages`,
    ...(from === undefined ? [] : [`from ${nameNodes(from, zones)}`]),
    ...(to === undefined ? [] : [`to ${nameNodes(to, zones)}`]),
    ...('delayMs' in verdict ? [`(${verdict.delayMs} ms)`] : []),
    ...(probability < 1 ? [`with probability ${probability}`] : []),
  ].join(' ');
}

/** Names a set of links in groups, as in `zone-1 ↔ zone-2; a → c`. */
function describeLinks(links: readonly Link[], zones: readonly Zone[]): string {
  const remaining = new Map(links.map((link) => [`${link.from} ${link.to}`, link]));
  const keysOf = (sources: readonly string[], targets: readonly string[]): string[] =>
    sources.flatMap((from) => targets.filter((to) => to !== from).map((to) => `${from} ${to}`));
  const areRemaining = (keys: readonly string[]): boolean =>
    keys.length > 0 && keys.every((key) => remaining.has(key));
  const groups: string[] = [];
  while (remaining.size > 0 && groups.length < LINK_GROUP_COUNT_MAX) {
    // Each group has the targets of the node with the most links, and all nodes that link to them.
    const bySource = Map.groupBy(remaining.values(), ({ from }) => from);
    const most = [...bySource.values()].reduce((a, b) => (b.length > a.length ? b : a));
    const reached = most.map(({ to }) => to);
    const sources = [...bySource.keys()].filter((id) => areRemaining(keysOf([id], reached)));
    const targets = [...new Set([...reached, ...sources])].filter((id) =>
      areRemaining(keysOf(sources, [id])),
    );
    const back = keysOf(targets, sources);
    const isMutual = areRemaining(back);
    for (const key of [...keysOf(sources, targets), ...(isMutual ? back : [])])
      remaining.delete(key);
    const ends = [sources, targets].map((ids) => nameNodes(ids.toSorted(), zones));
    groups.push(isMutual ? ends.sort().join(' ↔ ') : ends.join(' → '));
  }
  return [...groups, ...(remaining.size > 0 ? [`and ${remaining.size} more`] : [])].join('; ');
}
