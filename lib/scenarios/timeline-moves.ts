/** The ways in which a module's failed run is shrunk: to fewer events, fewer clients and fewer seconds. */
import { lowering, type Move, removing } from '../sim/internal.ts';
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

/** The clients come first, because few of them need a long run to collide. A short run then ends just after its bug. */
export const timelineMoves: readonly Move<RunCase, unknown>[] = [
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
