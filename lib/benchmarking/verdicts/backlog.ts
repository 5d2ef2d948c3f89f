/**
 * The verdict on the rate of an open loop, which lists the intervals in which its backlog grew. A store has kept
 * up if there is none. Every mode and every output of the benchmark uses this verdict.
 *
 * The backlog includes the operations that are rejected or time out in an overload or a stall, but
 * no other failures. It must grow for about a second, by more than 2% of the offered operations,
 * and by more than random noise. A constant latency is no backlog, and neither is a single pause or
 * rise of the latency of up to 2.5 seconds.
 *
 * The verdict describes the queue of one run, not the store's mean capacity. At low rates, random
 * service times can build a real backlog at 90% of that capacity, and random arrivals can hide or
 * misdate a small deficit. A run of more than a day can hide a short spike.
 *
 * Invariant: the verdict depends only on the account.
 */
import { round } from '../../terminal/output.ts';
import type { Account } from '../run/account.ts';
import type { Backlog } from '../run/measurement.ts';
import { Flow } from './flow.ts';
import { type Growth, growthsOf } from './growth.ts';

/** An event from this long before the estimated start of an interval until this long after it marks its real start. */
const START_ERROR_SECONDS = { before: 0.25, after: 1 } as const;

/** Returns the intervals in the order of their times. They do not overlap. */
export function backlogsOf(account: Account): Backlog[] {
  const ledgers = [...account.ledgers.values()];
  const total = new Flow(account, ledgers);
  // Each type is also judged alone, because fast reads could otherwise hide a queue of writes.
  const types = ledgers.length > 1 ? ledgers.map((one) => new Flow(account, [one])) : [];
  const found = [total, ...types].flatMap(growthsOf);
  const unstarted = account.ledgers.get(null)?.shed;
  if (unstarted) found.push({ from: unstarted.first, to: account.slotCount, shortfall: 0 });
  const kept: Growth[] = [];
  for (const growth of found.sort((a, b) => b.shortfall - a.shortfall))
    if (kept.every(({ from, to }) => growth.to <= from || to <= growth.from)) kept.push(growth);
  return kept.sort((a, b) => a.from - b.from).map((growth) => describe(total, growth));
}

function describe(total: Flow, { from, to }: Growth): Backlog {
  const { account } = total;
  const { curve, events } = account;
  const completed = account.rateOf(total.completed(from, to), to - from);
  // While the offered rate is below the completed one, only random arrivals can add to the backlog.
  const isAbove = Array.from(
    { length: to - from },
    (_, index) => curve.rateAt(account.secondsOf(from + index + 0.5)) >= completed,
  );
  const estimate = account.secondsOf(from + Math.max(0, isAbove.indexOf(true)));
  const end = account.secondsOf(isAbove.includes(true) ? from + isAbove.lastIndexOf(true) + 1 : to);
  const event = eventBefore(events, estimate, end);
  const isAtEvent = event && event.seconds > estimate - START_ERROR_SECONDS.before;
  const start = isAtEvent ? event.seconds : estimate;
  return {
    atSeconds: round(start, 1),
    endSeconds: round(end, 1),
    offeredPerSecond: round(curve.rateAt(start), 1),
    meanOfferedPerSecond: round(curve.meanRateOf(start, end), 1),
    completedPerSecond: round(completed, 1),
    event: event?.text ?? null,
  };
}

/** Returns the event that preceded an interval, together with the others that were scheduled for the same time. */
function eventBefore(
  events: Account['events'],
  start: number,
  end: number,
): { seconds: number; text: string } | undefined {
  const started = events.flatMap(({ startedSeconds: seconds, ...event }) =>
    seconds === null ? [] : { ...event, seconds },
  );
  const last = started.findLast(({ seconds }) => seconds <= start);
  const next = started.find(({ seconds }) => seconds > start);
  const errorMax = Math.min(START_ERROR_SECONDS.after, end - start, start - (last?.seconds ?? 0));
  const event = next && next.seconds - start < errorMax ? next : last;
  if (event === undefined) return undefined;
  const commands = started.filter(({ atSeconds }) => atSeconds === event.atSeconds);
  const text = `${event.atSeconds}s ${commands.map(({ command }) => command).join('; ')}`;
  return { seconds: event.seconds, text };
}
