/**
 * Converts between plans and their text form in command lines and URLs. A plan is written as a seed
 * plus `off` and `set` overrides of the plan that the seed generates.
 *
 * Invariant: the results of {@link reproduceCommand} and {@link storyAddress} reproduce the given
 * plan exactly.
 */
import { suggestion } from '../../../lib/core/base/suggestion.ts';
import { RingletError } from '../../../lib/core/errors.ts';
import { drawPlan } from '../../../lib/simulator/model-host/plan/draw-plan.ts';
import {
  type FaultKind,
  faultKinds,
  type Plan,
} from '../../../lib/simulator/model-host/plan/plan.ts';

/** Overrides for the plan that a seed generates. */
export interface PlanChanges {
  readonly fields: Partial<Plan>;
  /** The kinds of faults to disable in the plan. */
  readonly off: readonly FaultKind[];
  /** The kinds of faults to enable in the plan, unless they are also in `off`. */
  readonly on: readonly FaultKind[];
}

/** An arbitrary plan that is used only to look up the types of fields. */
const samplePlan = drawPlan(0);

/**
 * Parses the values of `--off` and `--set`.
 * @param off The kinds of faults to disable. Each entry is a comma-separated list.
 * @param set Assignments such as `nodes=3`. If a field is assigned twice, the last value wins.
 * @throws {RingletError} RINGLET_OPTION_INVALID for an unknown kind, or a value of the wrong type
 */
export function parseChanges(off: readonly string[], set: readonly string[]): PlanChanges {
  const fields = Object.fromEntries(set.map(parseField)) as Partial<Plan>;
  return { fields, off: off.flatMap((kinds) => parseFaultKinds('--off', kinds)), on: [] };
}

function parseField(text: string): [name: string, value: unknown] {
  const [, name, value] = /^([^=]+)=(.*)$/s.exec(text) ?? [];
  if (name === undefined || value === undefined) {
    throw invalid(`Invalid --set ${text}: expected name=value, such as nodes=3`);
  }
  if (name === 'seed')
    throw invalid('The seed cannot be changed with --set', 'Use --seed instead.');
  return [name, parseValue(name, value)];
}

/**
 * Parses a value according to the type of its field. `drawPlan` later checks its range and rejects
 * unknown fields.
 */
function parseValue(name: string, text: string): unknown {
  const sample = Object.hasOwn(samplePlan, name) ? samplePlan[name as keyof Plan] : '';
  if (Array.isArray(sample)) return parseFaultKinds(`--set ${name}`, text);
  if (typeof sample === 'boolean') return parseBoolean(name, text);
  if (typeof sample === 'number') return parseNumber(name, text);
  return text;
}

function parseBoolean(name: string, text: string): boolean {
  if (text === 'true' || text === 'false') return text === 'true';
  throw invalid(`Invalid --set ${name}=${text}: expected true or false`);
}

function parseNumber(name: string, text: string): number {
  const value = text.trim() === '' ? Number.NaN : Number(text);
  if (Number.isFinite(value)) return value;
  throw invalid(`Invalid --set ${name}=${text}: expected a number`);
}

/**
 * Parses a comma-separated list of fault kinds. `none` and the empty string mean no kinds, and
 * `all` means every kind.
 */
function parseFaultKinds(option: string, text: string): FaultKind[] {
  if (text === '' || text === 'none') return [];
  if (text === 'all') return [...faultKinds];
  return text.split(',').map((name) => {
    const kind = faultKinds.find((candidate) => candidate === name.trim());
    if (kind !== undefined) return kind;
    const advice = suggestion(name.trim(), faultKinds) || 'Pass --help to list the valid kinds.';
    throw invalid(`Unknown fault kind ${JSON.stringify(name)} in ${option}`, advice);
  });
}

/**
 * Generates the plan of a seed and applies the overrides.
 * @throws {RingletError} if an override is invalid for this plan
 */
export function planOf(seed: number, { fields, off, on }: PlanChanges): Plan {
  const drawn = drawPlan(seed, fields);
  const faults = faultKinds.filter(
    (kind) => !off.includes(kind) && (drawn.faults.includes(kind) || on.includes(kind)),
  );
  return drawPlan(seed, { ...fields, faults });
}

/** Adds overrides for a run with a single bucket that keeps siblings. */
export function withSiblings(changes: PlanChanges): PlanChanges {
  return { ...changes, fields: { ...changes.fields, buckets: 1, lastWriterWins: false } };
}

/** Adds overrides for a run with a single last-writer-wins bucket and clock skew. */
export function withLastWriterWins(changes: PlanChanges): PlanChanges {
  const fields = { ...changes.fields, buckets: 1, lastWriterWins: true };
  return { ...changes, fields, on: ['clock-skew', 'clock-jump'] };
}

/**
 * Returns the command that reproduces a plan. It has the seed, and an option for each field that
 * differs from the seed's own plan.
 */
export function reproduceCommand(plan: Plan): string {
  const options = differencesOf(plan).map(([option, value]) => `--${option} ${value}`);
  return [`npm run verify -- simulator --seed ${plan.seed}`, ...options].join(' ');
}

/** Returns the `off` and `set` options that turn the seed's own plan into this plan. */
function differencesOf(plan: Plan): [option: 'off' | 'set', value: string][] {
  const drawn = drawPlan(plan.seed);
  const names = Object.keys(plan) as (keyof Plan)[];
  const differing = names.filter((name) => String(plan[name]) !== String(drawn[name]));
  return differing.map((name) =>
    name === 'faults'
      ? differenceOfFaults(plan.faults, drawn.faults)
      : ['set', `${name}=${plan[name]}`],
  );
}

function differenceOfFaults(
  faults: readonly FaultKind[],
  drawn: readonly FaultKind[],
): [option: 'off' | 'set', value: string] {
  if (faults.length === 0) return ['off', 'all'];
  const isSubset = faults.every((kind) => drawn.includes(kind));
  const off = drawn.filter((kind) => !faults.includes(kind));
  return isSubset ? ['off', off.join(',')] : ['set', `faults=${faults.join(',')}`];
}

function invalid(problem: string, advice?: string): RingletError {
  return new RingletError('RINGLET_OPTION_INVALID', problem, { advice });
}
