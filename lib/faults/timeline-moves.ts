/** The ways in which a module's failed run is shrunk: to fewer events, fewer clients and fewer seconds. */
import { lowering, type Move, removing } from '../simulator/internal.ts';
import { round } from '../terminal/output.ts';
import { type Fault, formatFault, undoOf } from './fault.ts';

interface Event {
  readonly atSeconds: number;
  readonly command: string;
  readonly fault?: Fault | undefined;
}

export interface RunCase {
  /** The events that set the rate. Only those after the end are removed. */
  readonly rates: readonly Event[];
  readonly faults: readonly Event[];
  readonly clients: number;
  readonly seconds: number;
}

/** The resolution of a run's length. */
const TICKS_PER_SECOND = 20;

const SPARE_SECONDS = 0.25;

/** Events do not move to before this time, so that the first operations still run without faults. */
const FIRST_SECONDS = 0.01;

function endingAt(from: RunCase, seconds: number): RunCase {
  const isBefore = ({ atSeconds }: Event): boolean => atSeconds < seconds;
  return {
    ...from,
    rates: from.rates.filter(isBefore),
    faults: from.faults.filter(isBefore),
    seconds: round(seconds, 3),
  };
}

function isUndoOf({ fault }: Event, { fault: later }: Event): boolean {
  const undo = fault && undoOf(fault);
  return !!undo && !!later && formatFault(undo) === formatFault(later);
}

/** Groups each fault with the event that removes it, so that dropping one leaves the others as long as they were. */
function pairsOf({ faults }: RunCase): Event[][] {
  const pairs: Event[][] = [];
  for (const event of faults) {
    const pair = pairs.findLast(([first, second]) => !second && isUndoOf(first!, event));
    if (pair === undefined) pairs.push([event]);
    else pair.push(event);
  }
  return pairs;
}

/** Removes the time before each event, or half of it, from the run. */
const closingGaps: Move<RunCase, unknown> = function* (state) {
  for (let index = 0; index < state.best.faults.length; index++) {
    for (const share of [1, 1 / 2]) {
      const { faults, seconds } = state.best;
      const [before, at] = [faults[index - 1]?.atSeconds ?? 0, faults[index]!.atSeconds];
      const cut =
        Math.floor(TICKS_PER_SECOND * share * (at - before - FIRST_SECONDS)) / TICKS_PER_SECOND;
      if (cut <= 0) break;
      const moved = faults.map((event, other) =>
        other < index ? event : { ...event, atSeconds: round(event.atSeconds - cut, 3) },
      );
      if (yield endingAt({ ...state.best, faults: moved }, seconds - cut)) break;
    }
  }
};

const shortening = lowering<RunCase>(
  ({ seconds }) => Math.ceil(round(TICKS_PER_SECOND * seconds, 6)),
  (from, ticks) => endingAt(from, ticks / TICKS_PER_SECOND),
);

/** A fault may only delay an operation until the one that matters. A slightly longer run then needs no such fault. */
const tradingForTime: Move<RunCase, unknown> = function* (state) {
  for (let index = 0; index < pairsOf(state.best).length; ) {
    const { faults, seconds } = state.best;
    const pair = pairsOf(state.best)[index]!;
    const others = faults.filter((event) => !pair.includes(event));
    if (!(yield { ...state.best, faults: others, seconds: round(seconds + SPARE_SECONDS, 3) }))
      index++;
  }
};

/** The part of a run's outcome that guides shrinking. */
interface Ending {
  readonly endSeconds: number;
}

/** Tries the last seconds before the failure alone. These runs are short, and usually have the cause. */
const keepingTheEnd: Move<RunCase, Ending> = function* (state) {
  const { best } = state;
  const endSeconds = Math.ceil(TICKS_PER_SECOND * state.found.endSeconds) / TICKS_PER_SECOND;
  for (let seconds = 1; seconds < endSeconds / 2; seconds *= 2) {
    const pairs = pairsOf(endingAt(best, endSeconds)).filter(
      (pair) =>
        pair.at(-1)!.atSeconds >= endSeconds - seconds ||
        (pair.length === 1 && pair[0]!.fault && undoOf(pair[0]!.fault)),
    );
    const cut = Math.floor(
      Math.min(endSeconds - seconds, ...pairs.map(([first]) => first!.atSeconds)),
    );
    const faults = best.faults
      .filter((event) => pairs.flat().includes(event))
      .map((event) => ({ ...event, atSeconds: round(event.atSeconds - cut, 3) }));
    if (cut === 0) return;
    if (yield endingAt({ ...best, faults }, endSeconds - cut + SPARE_SECONDS)) return;
  }
};

/** The clients come early, because few of them need a long run to collide. A short run then ends just after its bug. */
export const timelineMoves: readonly Move<RunCase, Ending>[] = [
  keepingTheEnd,
  lowering<RunCase>(
    ({ clients }) => clients,
    (from, clients) => ({ ...from, clients }),
  ),
  shortening,
  removing(pairsOf, (from, pairs) => ({
    ...from,
    faults: from.faults.filter((event) => pairs.flat().includes(event)),
  })),
  closingGaps,
  removing(
    ({ faults }: RunCase) => faults,
    (from, faults) => ({ ...from, faults }),
  ),
  tradingForTime,
];
