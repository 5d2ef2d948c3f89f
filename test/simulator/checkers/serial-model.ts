/**
 * A map that runs one operation at a time, against which `serial-history.ts` replays a history (I34).
 * It shares no code with the maps that it checks.
 */
import type { WrittenValue } from './range-history.ts';

/** The items that are stored. An item that has expired is deleted by the first operation that depends on that. */
export type ModelState = ReadonlyMap<string, WrittenValue>;

/** The last staged write of each key. */
export type StagedWrites = ReadonlyMap<string, WrittenValue | null>;

export interface ReadStep {
  readonly kind: 'read';
  readonly description: string;
  /** The keys that the read covers, in the order of its results. */
  readonly keys: readonly string[];
  readonly limit: number;
  /** The number of items that precede the result. @default 0 */
  readonly offset?: number;
  readonly selects: (id: number) => boolean;
  /** True for a listing that skips the items which expire before it ends. @default false */
  readonly skipsExpired?: boolean;
  /** A count, or the items in order. The ID of a value is `null` if only its key was read. */
  readonly result: number | readonly (readonly [key: string, id: number | null])[];
}

export interface SetStep {
  readonly kind: 'set';
  readonly key: string;
  readonly value: WrittenValue;
}

export interface DeleteStep {
  readonly kind: 'delete';
  readonly keys: readonly string[];
  /** Returns true for the IDs of the values that are deleted. @default all values */
  readonly selects?: (id: number) => boolean;
}

export type Step = ReadStep | SetStep | DeleteStep;

/** Steps that take effect atomically. */
export interface AtomicSteps {
  readonly steps: readonly Step[];
  /** The prefixes of the staged order, one of which an attempt may have seen instead of the commits. */
  readonly staged?: readonly StagedWrites[] | undefined;
  /** A `read` has no effect. Its writes are those of an attempt, which only its own later steps see. */
  readonly effect: 'read' | 'committed' | 'in doubt';
  /** All steps see the items that are live at one Unix time between these two. */
  readonly fromMs: number;
  readonly untilMs: number;
  /** Nodes whose clocks are ahead may have collected the values that expire up to this time. */
  readonly collectedMs: number;
}

/** Returns the state after some steps, or `null` if their reads cannot have seen the given state. */
export function applySteps(state: ModelState, atomic: AtomicSteps): ModelState | null {
  const { fromMs, untilMs, staged } = atomic;
  if (staged !== undefined) {
    const hasSeen = (writes: StagedWrites) =>
      applySteps(withWrites(state, writes), { ...atomic, staged: undefined }) !== null;
    return [new Map(), ...staged].some(hasSeen) ? state : null;
  }
  const times = [...state.values()]
    .map(({ expiresMs }) => expiresMs)
    .filter((expiresMs) => fromMs < expiresMs && expiresMs <= untilMs);
  for (const wallMs of [fromMs, ...times.sort((one, other) => one - other)]) {
    const written = applyAt(state, atomic, wallMs);
    if (written === null) continue;
    const next = atomic.effect === 'read' ? state : written;
    const isSeenExpired = ([key, value]: readonly [string, WrittenValue]) =>
      value === state.get(key) &&
      value.expiresMs <= wallMs &&
      applyAt(
        new Map(state).set(key, { ...value, expiresMs: Math.floor(wallMs) + 1 }),
        atomic,
        wallMs,
      ) === null;
    const kept = [...next].filter(
      (item) => item[1].expiresMs <= atomic.collectedMs || !isSeenExpired(item),
    );
    return kept.length === next.size ? next : new Map(kept);
  }
  return null;
}

function applyAt(
  state: ModelState,
  { steps, collectedMs, untilMs }: AtomicSteps,
  wallMs: number,
): ModelState | null {
  const own = new Map<string, WrittenValue | null>();
  const liveValueOf = (key: string): WrittenValue | null => {
    if (own.has(key)) return own.get(key)!;
    const value = state.get(key);
    return value !== undefined && value.expiresMs > wallMs ? value : null;
  };
  for (const step of steps) {
    if (step.kind === 'set') own.set(step.key, step.value);
    else if (step.kind === 'delete') {
      for (const key of step.keys) {
        const value = liveValueOf(key);
        if (value !== null && (step.selects?.(value.id) ?? true)) own.set(key, null);
      }
    } else {
      const goneMs = step.skipsExpired ? Math.max(collectedMs, untilMs) : collectedMs;
      const mayBeGone = (key: string) => !own.has(key) && state.get(key)!.expiresMs <= goneMs;
      if (!matches(step, liveValueOf, mayBeGone)) return null;
    }
  }
  return withWrites(state, own);
}

function withWrites(state: ModelState, own: StagedWrites): ModelState {
  if (own.size === 0) return state;
  const next = new Map(state);
  for (const [key, value] of own) {
    if (value === null) next.delete(key);
    else next.set(key, value);
  }
  return next;
}

function matches(
  { keys, limit, offset = 0, selects, result }: ReadStep,
  liveValueOf: (key: string) => WrittenValue | null,
  mayBeGone: (key: string) => boolean,
): boolean {
  const selected = keys.filter((key) => {
    const value = liveValueOf(key);
    return value !== null && selects(value.id);
  });
  if (typeof result === 'number')
    return result <= selected.length && result >= selected.filter((key) => !mayBeGone(key)).length;
  const matchesFrom = (start: number): boolean => {
    let at = 0;
    for (const key of selected.slice(start)) {
      if (at === limit) break;
      const [found, id] = result[at] ?? [];
      if (found === key && (id === null || id === liveValueOf(key)!.id)) at++;
      else if (!mayBeGone(key)) return false;
    }
    return at === result.length;
  };
  // An item that is gone does not count toward the offset.
  for (let start = offset; !matchesFrom(start); start++) {
    const skipped = selected.slice(0, start + 1).filter((key) => !mayBeGone(key));
    if (start >= selected.length || skipped.length > offset) return false;
  }
  return true;
}

export function describeStep(step: Step): string {
  if (step.kind === 'delete') return `delete ${step.keys.join(' ')}`;
  if (step.kind === 'set') return `set ${describeItem(step.key, step.value)}`;
  const { description, result } = step;
  if (typeof result === 'number') return `${description} -> ${result}`;
  return `${description} -> [${result.map(([key, id]) => (id === null ? key : `${key}=v${id}`)).join(' ')}]`;
}

export function describeItem(key: string, { id, expiresMs }: WrittenValue): string {
  return `${key}=v${id}${Number.isFinite(expiresMs) ? `(until ${expiresMs})` : ''}`;
}
