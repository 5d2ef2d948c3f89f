/** Says whether a run has measured its store, or something that limited the load on it. */
import { formatCount, formatMs, plural } from '../../terminal/output.ts';
import { simulationModel } from '../options/simulation-model.ts';
import type { Backlog, Bottleneck, SideRun } from '../run/measurement.ts';
import type { Session } from '../run/session.ts';
import { NOTABLE_SHARE } from '../verdicts/bottleneck.ts';
import type { Notice } from '../verdicts/notices.ts';

const LISTED_BACKLOG_COUNT = 5;

/** Returns the rest of a sentence about an open loop whose bottleneck was not the store. */
export function describeBottleneck(bottleneck: Bottleneck, clients: number): string {
  return {
    clients: `the bottleneck was the limit of ${plural(clients, 'operation')} in flight, not the store. That limit comes from --clients or threadcount, or else from the size of the heap.`,
    generator:
      "the bottleneck was the load generator's thread, which also runs the workload's code and the store's client. The store itself may sustain more.",
    window:
      "the bottleneck was the window of Ringlet's client, because calls waited in its queue while the nodes had capacity to spare. An application can use several clients, or raise `limits.clientSentCountMax` and, for maps, `limits.clientRunningCountMax`.",
  }[bottleneck];
}

export function loadNoticesOf(session: Session, run: SideRun, isComparison: boolean): Notice[] {
  const { plan } = session;
  const isOpenLoop = (plan.objectives ?? plan.targetPerSecond) !== null;
  const notices = isOpenLoop ? openLoopNoticesOf(session, run) : closedLoopNoticesOf(session, run);
  return notices.map(({ code, message }) => ({
    code,
    message: isComparison ? `${run.label}: ${message}` : message,
  }));
}

function closedLoopNoticesOf(
  { plan, clients }: Session,
  { bottleneck, opsPerSecond }: SideRun,
): Notice[] {
  if (bottleneck === 'clients') {
    const message = `The throughput was limited by the number of clients: each of the ${formatCount(clients)} waited about ${formatMs((1000 * clients) / opsPerSecond)} ms for an operation, and nothing that the benchmark can observe was saturated. Raise --clients, or offer a rate with --target.`;
    return [{ code: 'clients-bound', message }];
  }
  if (bottleneck === null) return [];
  const message = plan.isSimulated
    ? `The throughput was limited by the modeled load generator, whose clients start at most ${formatCount(simulationModel.clientCapacity)} operations per second. Offer a higher rate with --target.`
    : "The load generator's thread was saturated, so the server may be able to do more.";
  return [{ code: 'generator-bound', message }];
}

/** Returns the predicate of a headline about a side that has fallen behind. */
export function describeBacklogs([first, ...rest]: readonly Backlog[]): string {
  const { atSeconds, endSeconds, offeredPerSecond, completedPerSecond } = first!;
  const [offered, completed] = [offeredPerSecond, completedPerSecond].map(formatCount);
  const rate = `${offered} ops/s${offered === completed ? '' : `, of which it completed ${completed}`}`;
  const later = rest.length > 0 ? ` and in ${plural(rest.length, 'later interval')}` : '';
  return `fell behind at ${rate}, from ${atSeconds} s to ${endSeconds} s${later}`;
}

function describeInterval(subject: string, backlog: Backlog): string {
  const { atSeconds, endSeconds, event } = backlog;
  const offered = formatCount(backlog.offeredPerSecond);
  const mean = formatCount(backlog.meanOfferedPerSecond);
  return [
    `${subject} fell behind${atSeconds > 0 ? ` after ${atSeconds} s,` : ''} at ${offered} ops/s, and completed ${formatCount(backlog.completedPerSecond)} ops/s.`,
    `Its backlog grew until ${endSeconds} s${mean === offered ? '' : `, under a mean load of ${mean} ops/s`}.`,
    ...(event === null ? [] : [`The preceding event was "${event}".`]),
  ].join(' ');
}

function openLoopNoticesOf({ plan, inFlightCountMax }: Session, run: SideRun): Notice[] {
  const { backlogs, bottleneck, heldBack, notStarted, late, operations } = run;
  const notices: Notice[] = [];
  if (backlogs.length > 0) {
    const subject = bottleneck === null ? 'The store' : 'The run';
    const texts = backlogs
      .slice(0, LISTED_BACKLOG_COUNT)
      .map((one) => describeInterval(subject, one));
    const rest = backlogs.length - texts.length;
    if (rest > 0) texts.push(`--json lists ${plural(rest, 'further interval')}.`);
    const message = `${texts.join(' ')} The latencies depend on how long the backlog grew.`;
    notices.push({ code: 'behind-schedule', message });
  }
  if (late > 0) {
    const message = `${plural(late, 'operation')} succeeded only after the request timeout, counted from when they were due. An application may have given up on them, so --max-errors counts them too.`;
    notices.push({ code: 'late', message });
  }
  if (notStarted > 0) {
    const message = `The run ended with ${plural(notStarted, 'operation')} due but not started. The latencies exclude these operations, so they are too low.`;
    notices.push({ code: 'behind-schedule', message });
  }
  if (bottleneck !== null) {
    const message = describeBottleneck(bottleneck, inFlightCountMax).replace('the', 'The');
    notices.push({ code: `${bottleneck}-bound`, message });
  } else if (heldBack > NOTABLE_SHARE * operations) {
    const limit = plan.limitsInFlight
      ? `${plan.hasClientsFlag ? '--clients' : 'threadcount'} ${inFlightCountMax}`
      : `The memory for ${formatCount(inFlightCountMax)} operations in flight`;
    const message = `${limit} delayed the start of ${plural(heldBack, 'operation')}. They could not time out while they waited, so an unlimited load might have had more errors.`;
    notices.push({ code: 'held-back', message });
  }
  return notices;
}
