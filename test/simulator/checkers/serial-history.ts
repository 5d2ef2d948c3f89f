/**
 * The checker for strict serializability (I34). It searches for an order of all operations that respects
 * real time, and in which the model of `serial-model.ts` returns the same results.
 *
 * The search is that of Wing and Gong, with Lowe's memoization. Two rules keep it short. An operation that changes nothing is placed as soon as it matches. Values are unique, so none is replaced while an
 * operation that has returned it is still to be placed.
 *
 * A write in doubt may take effect after its call has ended, or never. It cannot follow a completed write
 * of one of its keys that began after that end. Nor can it take effect once its sequencer has exited, because
 * what a read has then shown as present or absent must stay so until a later write.
 */
import {
  type AtomicSteps,
  applySteps,
  describeItem,
  describeStep,
  type ModelState,
  type Step,
} from './serial-model.ts';

export interface Operation extends AtomicSteps {
  readonly name: string;
  /** Logical times, which come from {@link SerialHistory.tick}. */
  readonly began: number;
  readonly ended: number;
  /** For a write in doubt, the time from which no sequencer that may have received it was running. */
  abandoned?: number;
}

/** A search that visits more positions reports a violation, so that no history passes unchecked. */
const POSITION_COUNT_MAX = 200_000;
/** The number of placed operations that a violation lists. */
const LISTED_COUNT_MAX = 12;

export class SerialHistory {
  readonly operations: Operation[] = [];
  private time = 0;

  /** Returns a logical time, which also orders the events of one virtual instant. */
  tick(): number {
    return ++this.time;
  }

  /** Returns the operation at which the longest valid order ends, or `null` if there is a complete one. */
  check(): { readonly problem: string; readonly timeline: readonly string[] } | null {
    const search = new Search(this.operations);
    if (search.run()) return null;
    const { order, state, enabled, first } = search.furthest;
    const verdict = search.isExhausted ? 'the search found no' : 'there is no';
    return {
      problem: `${verdict} serial order that includes ${describe(enabled[0] ?? first!)}`,
      timeline: [
        ...order.slice(-LISTED_COUNT_MAX).map((one) => `placed: ${describe(one)}`),
        `state: ${[...state].map(([key, value]) => describeItem(key, value)).join(' ')}`,
        ...enabled.map((one) => `not placed: ${describe(one)}`),
      ],
    };
  }
}

interface Position {
  readonly order: readonly Operation[];
  readonly state: ModelState;
  /** The operations that real time allows next. */
  readonly enabled: readonly Operation[];
  /** The operation with the next deadline. */
  readonly first?: Operation;
}

class Search {
  furthest: Position = { order: [], state: new Map(), enabled: [] };
  private furthestCount = -1;
  /** The operations that every order must contain, or else discard if they are in doubt, sorted by their deadlines. */
  private readonly required: readonly Operation[];
  /** The writes in doubt, each with the completed writes that it cannot follow. */
  private readonly optional = new Map<Operation, readonly Operation[]>();
  /** The required operations that have returned each value. */
  private readonly readers = new Map<number, Operation[]>();
  private readonly placed = new Set<Operation>();
  private readonly visited = new Set<string>();

  constructor(operations: readonly Operation[]) {
    this.required = operations
      .filter((one) => Number.isFinite(deadlineOf(one)))
      .sort((one, other) => deadlineOf(one) - deadlineOf(other));
    const isCertain = ({ effect, staged }: Operation) =>
      effect !== 'in doubt' && staged === undefined;
    for (const reader of operations.filter(isCertain))
      for (const id of returnedIds(reader))
        this.readers.set(id, [...(this.readers.get(id) ?? []), reader]);
    for (const write of operations.filter(({ effect }) => effect === 'in doubt')) {
      const keys = write.steps.flatMap((step) => (step.kind === 'set' ? [step.key] : []));
      const [first, ...others] = write.steps;
      if (first?.kind === 'delete' && others.length === 0) keys.push(...first.keys);
      const supersedes = ({ effect, began, steps }: Operation) =>
        effect === 'committed' &&
        began > write.ended &&
        steps.some((step) => step.kind === 'set' && keys.includes(step.key));
      this.optional.set(write, this.required.filter(supersedes));
    }
  }

  get isExhausted(): boolean {
    return this.visited.size >= POSITION_COUNT_MAX;
  }

  run(): boolean {
    return this.extend(new Map(), this.required);
  }

  /** Returns true if the remaining operations can follow the placed ones. */
  private extend(state: ModelState, remaining: readonly Operation[]): boolean {
    if (remaining.length === 0) return true;
    const { placed } = this;
    const first = remaining[0]!;
    const firstEnd = deadlineOf(first);
    const enabled = remaining.filter(
      ({ began, effect }) => began < firstEnd && effect !== 'in doubt',
    );
    const read = enabled.find((one) => one.effect === 'read' && applySteps(state, one) === state);
    if (read !== undefined) return this.place(read, state, remaining);
    const isOpen = (write: Operation) => !placed.has(write) && deadlineOf(write) >= firstEnd;
    for (const [write, later] of this.optional)
      if (write.began < firstEnd && isOpen(write) && !later.some((one) => placed.has(one)))
        enabled.push(write);
    const items = [...state.values()].map(({ id }) => id).sort();
    const position = `${firstEnd} ${enabled.map(({ ended }) => ended)} ${items}`;
    if (this.isExhausted || this.visited.has(position)) return false;
    this.visited.add(position);
    if (this.required.length - remaining.length > this.furthestCount) {
      this.furthestCount = this.required.length - remaining.length;
      this.furthest = { order: [...placed], state, enabled, first };
    }
    if (this.mayDiscard(first) && this.extend(state, remaining.slice(1))) return true;
    return enabled.some((write) => {
      const next = applySteps(state, write);
      if (next === null || (next === state && write.effect === 'in doubt')) return false;
      return !this.replacesTooEarly(write, state, next) && this.place(write, next, remaining);
    });
  }

  private mayDiscard({ effect, steps }: Operation): boolean {
    const wasRead = (step: Step) => step.kind === 'set' && this.readers.has(step.value.id);
    return effect === 'in doubt' && !steps.some(wasRead);
  }

  private place(operation: Operation, next: ModelState, remaining: readonly Operation[]): boolean {
    this.placed.add(operation);
    const isComplete = this.extend(
      next,
      remaining.filter((other) => other !== operation),
    );
    this.placed.delete(operation);
    return isComplete;
  }

  private replacesTooEarly(write: Operation, state: ModelState, next: ModelState): boolean {
    const isWaiting = (reader: Operation) => reader !== write && !this.placed.has(reader);
    for (const [key, value] of state)
      if (next.get(key) !== value && this.readers.get(value.id)?.some(isWaiting)) return true;
    return false;
  }
}

/** Returns the time by which an operation must have taken effect, if it ever does. */
function deadlineOf({ effect, ended, abandoned = Number.POSITIVE_INFINITY }: Operation): number {
  return effect === 'in doubt' ? abandoned : ended;
}

/** Returns the IDs of the values that an operation has read, other than its own. */
function returnedIds({ steps }: Operation): Set<number> {
  const ids = new Set<number>();
  for (const step of steps) {
    if (step.kind !== 'read' || typeof step.result === 'number') continue;
    for (const [, id] of step.result) if (id !== null) ids.add(id);
  }
  for (const step of steps) if (step.kind === 'set') ids.delete(step.value.id);
  return ids;
}

function describe({ name, began, ended, effect, steps, fromMs, untilMs }: Operation): string {
  const times = `${began} to ${ended}, at ${Math.floor(fromMs)} to ${Math.floor(untilMs)} ms`;
  return `${name} (${effect}, ${times}): ${steps.map(describeStep).join('; ')}`;
}
