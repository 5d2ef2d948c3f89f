/**
 * Shrinks a failing case to a minimal one. Each move proposes simpler cases, and one that still fails replaces
 * the best so far. Shrinking ends when no move succeeds.
 *
 * Invariant: the result depends only on the first case, the outcomes of the runs, and the budget.
 */

export interface Shrunk<Case, Found> {
  best: Case;
  /** The failure of the best case. */
  found: Found;
  /** The number of runs so far. */
  tried: number;
}

/** Yields candidates, which it derives from the current `best`, and receives for each whether it was accepted. */
export type Move<Case, Found> = (
  state: Readonly<Shrunk<Case, Found>>,
) => Generator<Case, void, boolean>;

/** Yields the cases to run, and receives the failure of each, or `null`. It updates `state` as it goes. */
export function* shrinkSteps<Case, Found>(
  state: Shrunk<Case, Found>,
  moves: readonly Move<Case, Found>[],
  budget: number,
): Generator<Case, void, Found | null> {
  const known = new Set([JSON.stringify(state.best)]);
  for (let before: Case | null = null; before !== state.best; ) {
    before = state.best;
    for (const move of moves) {
      const candidates = move(state);
      for (let step = candidates.next(); !step.done; ) {
        const { value } = step;
        const count = known.size;
        const isNew = known.add(JSON.stringify(value)).size > count;
        if (isNew && state.tried >= budget) return;
        const found = isNew ? yield value : null;
        if (isNew) state.tried++;
        if (found !== null) [state.best, state.found] = [value, found];
        step = candidates.next(found !== null);
      }
    }
  }
}

/** Runs {@link shrinkSteps} to its end. `run` resolves to `null` unless its case fails as the first one did. */
export async function shrink<Case, Found>(
  state: Shrunk<Case, Found>,
  moves: readonly Move<Case, Found>[],
  budget: number,
  run: (candidate: Case) => Promise<Found | null>,
): Promise<void> {
  const steps = shrinkSteps(state, moves, budget);
  for (let step = steps.next(); !step.done; ) step = steps.next(await run(step.value));
}

/** Returns a move that removes elements from a list: all of them, then halves, quarters and so on. */
export function removing<Case, Element>(
  listOf: (from: Case) => readonly Element[],
  withList: (from: Case, list: Element[]) => Case,
): Move<Case, unknown> {
  return function* (state) {
    for (
      let size = listOf(state.best).length;
      size > 0;
      size = size > 1 ? Math.ceil(size / 2) : 0
    ) {
      for (let start = 0; start < listOf(state.best).length; ) {
        if (!(yield withList(state.best, listOf(state.best).toSpliced(start, size)))) start += size;
      }
    }
  };
}

/** Returns a move that searches for the lowest value of a positive integer by bisection. */
export function lowering<Case>(
  numberOf: (from: Case) => number,
  withNumber: (from: Case, value: number) => Case,
): Move<Case, unknown> {
  return function* (state) {
    if (numberOf(state.best) === 1 || (yield withNumber(state.best, 1))) return;
    for (let passing = 1; numberOf(state.best) - passing > 1; ) {
      const middle = Math.floor((passing + numberOf(state.best)) / 2);
      if (!(yield withNumber(state.best, middle))) passing = middle;
    }
  };
}

/**
 * True if two messages report the same problem. Their numbers and keys change as a case shrinks, so it is
 * enough that they share half of their words.
 */
export function isSameProblem(one: string, other: string): boolean {
  const [first, second] = [one, other].map((text) => new Set(text.match(/\p{L}+/gu)));
  const sharedCount = [...first!].filter((word) => second!.has(word)).length;
  return 2 * sharedCount >= Math.max(first!.size, second!.size);
}
