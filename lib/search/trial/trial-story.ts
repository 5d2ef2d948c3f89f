/** Tells the story of a module's failed run: its faults, and the calls that touched the failing keys. */
import {
  formatSeconds,
  STORY_LIMITS,
  type Story,
  type StoryRow,
  sectionOf,
} from '../../simulator/internal.ts';
import type { Collection, ItemKey } from './call-keys.ts';
import type { Execution, ModuleCall } from './call-log.ts';
import { type Observation, patternsOf } from './call-patterns.ts';
import {
  describeFailedOperation,
  failedOperationOf,
  isOfOperation,
  type OperationLog,
} from './failed-operation.ts';
import { type Focus, focusOf } from './failing-keys.ts';
import {
  type Interruption,
  interruptionsOf,
  killedMsOf,
  type PlayedEvent,
  periodsOf,
} from './interruptions.ts';
import { type RequestEvidence, RequestPatterns } from './request-patterns.ts';

export interface Evidence extends RequestEvidence {
  readonly timeline: readonly PlayedEvent[];
  /** The names of the instances. A module without `start` has none. */
  readonly instances: readonly string[];
}

/** The lane of the calls that no instance has made, and that of the faults of nodes, links and the host. */
const [MODULE_LANE, CLUSTER_LANE] = ['module', 'cluster'];

/** The number of last calls that are shown before those of the observations. */
const LAST_CALL_COUNT = 2;

export function storyOf(evidence: Evidence, log: OperationLog, problem: string): Story {
  const { startMs, calls, instances } = evidence;
  const timeline = evidence.timeline.map((event) => ({ ...event, command: describeEvent(event) }));
  const killedMs = (execution: Execution): number => killedMsOf(execution, timeline, startMs);
  const failedOperation = failedOperationOf(problem, log, killedMs);
  const requests = new RequestPatterns(evidence);
  const periods = periodsOf(timeline, calls, startMs);
  const interruptions = interruptionsOf(calls, periods, startMs);
  const patterns = [
    ...patternsOf(calls, {
      startMs,
      expiryOf: (call) => requests.expiryOf(call),
      killedMsOf: killedMs,
    }),
    ...requests.observations(),
  ].sort((a, b) => a.atMs - b.atMs);
  const focus = focusOf(problem, failedOperation, calls, interruptions, patterns);
  const keys = focus?.keys ?? [];
  const users = new Set(calls.filter((call) => uses(call, keys)).map(({ operation }) => operation));
  // An HTTP request has no key, so it is followed with the other calls of its operation.
  const isFollowed = (call: ModuleCall): boolean =>
    uses(call, keys) ||
    (call.target.kind === 'http' && call.operation !== null && users.has(call.operation));
  const followed = focus === null ? calls : calls.filter(isFollowed);
  const observations = observationsOf(interruptions, patterns, focus);
  // A shrunk run ends soon after its bug, so the later calls take precedence.
  const notable = new Set([
    ...followed.slice(-LAST_CALL_COUNT),
    ...observations.toReversed().flatMap((one) => one.calls),
    ...(focus?.calls.toReversed() ?? []),
    ...followed.toReversed(),
  ]);
  const rowOf = (call: ModuleCall): StoryRow => describeCall(call, startMs, keys, interruptions);
  const rows = [...notable]
    .slice(0, STORY_LIMITS.callsOnPage)
    .map((call, index) => ({ call, isFolded: index >= STORY_LIMITS.calls }))
    .sort((a, b) => a.call.startRank - b.call.startRank)
    .map(({ call, isFolded }) => ({ ...rowOf(call), ...(isFolded && { isFolded }) }));
  const subjects = keys.map(({ subject }) => subject).join(', ');
  const faults = timeline.map(({ atSeconds, command }) => ({
    atMs: 1000 * atSeconds,
    text: command,
  }));
  const isUnsuccessful = ({ error, endMs }: ModuleCall): boolean =>
    error !== null || !Number.isFinite(endMs);
  const failed = calls
    .filter(isUnsuccessful)
    .map(rowOf)
    .filter(({ hasFailed }) => hasFailed);
  const sections = [
    sectionOf('Faults', faults, STORY_LIMITS.faults),
    sectionOf('Failed calls', failed, STORY_LIMITS.failures),
    {
      heading: focus ? `Calls on ${subjects}` : 'Calls',
      rows,
      omittedCount: notable.size - rows.length,
    },
  ];
  const hasOwnLane =
    instances.length === 0 ||
    sections.some((one) => one.rows.some((row: StoryRow) => row.lane === MODULE_LANE));
  const laneOf = (victim: string | null) =>
    instances.find((name) => name === victim) ?? CLUSTER_LANE;
  const lanes = [...instances, ...(hasOwnLane ? [MODULE_LANE] : []), CLUSTER_LANE].map((name) => {
    const own = periods
      .filter(({ victim }) => laneOf(victim) === name)
      .map(({ command, startMs: fromMs, endMs }) => ({
        ...{ atMs: fromMs - startMs, text: command },
        ...(Number.isFinite(endMs) && { endMs: endMs - startMs }),
      }));
    // One fault can have several victims in the lane of the cluster.
    return { name, faults: [...new Map(own.map((one) => [JSON.stringify(one), one])).values()] };
  });
  const isTruncated = followed.some((call) => (requests.requestsOf(call)[0]?.number ?? 1) > 1);
  const notes = [
    focus === null
      ? 'The story follows no key, because neither the problem nor an observation points to one.'
      : `The story follows ${subjects}, because ${focus.reason}.`,
    ...(isOfOperation(problem) ? [describeFailedOperation(failedOperation, calls, startMs)] : []),
    ...(observations.length === 0
      ? ['The recorded calls show no known pattern, so the cause is unknown.']
      : []),
    ...(isTruncated
      ? [
          'Only the latest requests were recorded, so earlier stale reads and conflicts are not shown.',
        ]
      : []),
  ];
  return {
    sections,
    observations: [...new Set(observations.map(({ text }) => text))],
    problem,
    notes,
    lanes,
  };
}

/** A fault that has waited for a call is listed at the time when it struck, so its text quotes the time of its event. */
function describeEvent({ command, dueSeconds }: PlayedEvent): string {
  const action = command.replace(/ (before|after) call \d+$/, '');
  return action === command ? command : `${action} (from the event "${dueSeconds}s ${command}")`;
}

/** Returns the observations that concern the keys, in their order. Interruptions take precedence. */
function observationsOf(
  interruptions: readonly Interruption[],
  patterns: readonly Observation[],
  focus: Focus | null,
): Observation[] {
  const isRelevant = ({ calls }: Observation): boolean =>
    focus === null ||
    calls.some((call) => focus.calls.includes(call) || touchesOf(call, focus.keys).length > 0);
  const others = patterns.filter(isRelevant);
  const stops = interruptions
    .filter(isRelevant)
    .sort((a, b) => a.weight - b.weight || a.atMs - b.atMs)
    .slice(-(STORY_LIMITS.observations - Math.min(1, others.length)));
  const rest = others.slice(Math.max(0, others.length - STORY_LIMITS.observations + stops.length));
  return [...stops, ...rest].sort((a, b) => a.atMs - b.atMs);
}

function touchesOf({ touches }: ModuleCall, keys: readonly ItemKey[]): ModuleCall['touches'] {
  return touches.filter((one) =>
    keys.some((key) => key.kind === one.kind && key.subject === one.subject),
  );
}

function uses(call: ModuleCall, keys: readonly ItemKey[]): boolean {
  const holds = ({ kind, name }: Collection) =>
    keys.some((key) => key.kind === kind && key.name === name);
  return touchesOf(call, keys).length > 0 || call.ranges.some(holds);
}

function describeCall(
  call: ModuleCall,
  runStartMs: number,
  keys: readonly ItemKey[],
  interruptions: readonly Interruption[],
): StoryRow {
  const { instance, operation, position, text, error, startMs, endMs } = call;
  const stops = interruptions
    .filter(({ during }) => during.includes(call))
    .map(({ period }) => period);
  const kill = stops.find(({ fault }) => fault.type === 'kill');
  const touched = touchesOf(call, keys).filter(({ detail }) => detail !== '');
  const details = [...Map.groupBy(touched, ({ subject }) => subject)].map(
    ([subject, own]) => `${subject}: ${own.map(({ detail }) => detail).join(', ')}`,
  );
  // The result of a call on several keys mostly concerns the others.
  const result = details.length > 0 ? '' : call.result;
  const isOver = Number.isFinite(endMs);
  const end = endMs - startMs >= 100 && isOver ? ` at ${formatSeconds(endMs - runStartMs)}` : '';
  const outcome = !isOver
    ? kill
      ? ` never returned, because ${instance} was killed`
      : ' was still in flight'
    : error === null
      ? `${result && ` returned ${result}`}${end && !result ? ' finished' : ''}${end}`
      : ` failed${end} with ${error.code}${error.isUnknown ? ', outcome unknown' : ''}`;
  const pause = stops.some((one) => one !== kill) ? `, after a pause of ${instance}` : '';
  const caller = operation?.label ?? (startMs < runStartMs ? 'before the run' : 'background');
  const parts = [instance, caller, position, `${text}${outcome}${pause}`];
  return {
    atMs: startMs - runStartMs,
    endMs: (isOver ? endMs : Math.max(startMs, kill?.startMs ?? startMs)) - runStartMs,
    text: `${parts.filter(Boolean).join('  ')}${details.length > 0 ? ` (${details.join('; ')})` : ''}`,
    label: `${caller}: ${text}`,
    lane: instance ?? MODULE_LANE,
    ...((error !== null || (!isOver && kill)) && { hasFailed: true }),
  };
}
