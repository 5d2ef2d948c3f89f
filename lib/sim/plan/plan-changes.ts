/**
 * Plans as people write them, on the command line and in links: applies `off` and `set` to the plan that a seed draws, and finds
 * the command and the link that give a certain plan.
 *
 * Invariant: {@link reproduceCommand} and {@link storyAddress} give exactly the plan that they are asked for.
 */
import { suggestion } from '../../core/base/suggestion.ts';
import { RingletError } from '../../core/errors.ts';
import { drawPlan } from './draw-plan.ts';
import { type FaultKind, faultKinds, type Plan } from './plan.ts';

/** Changes to the plan that a seed draws. */
export interface PlanChanges {
  readonly fields: Partial<Plan>;
  /** Faults to remove. */
  readonly off: readonly FaultKind[];
  /** Faults to add, unless they are in `off`. */
  readonly on: readonly FaultKind[];
}

/** Any plan serves to find out the type of a field. */
const samplePlan = drawPlan(0);

/**
 * Parses the values of `--off` and `--set`.
 *
 * @param off Kinds of faults. Each entry may have several, separated by commas.
 * @param set Entries such as `nodes=3`. The last one of a name counts.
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

/** Parses a value by the type of its field. `drawPlan` checks its range, and rejects unknown fields. */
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

/** Parses a list of kinds. `none` and an empty text stand for no kind, `all` for every kind. */
function parseFaultKinds(option: string, text: string): FaultKind[] {
  if (text === '' || text === 'none') return [];
  if (text === 'all') return [...faultKinds];
  return text.split(',').map((name) => {
    const kind = faultKinds.find((candidate) => candidate === name.trim());
    if (kind !== undefined) return kind;
    const advice =
      suggestion(name.trim(), faultKinds) || 'Run `ringlet sim --help` for the valid kinds.';
    throw invalid(`Unknown fault kind ${JSON.stringify(name)} in ${option}`, advice);
  });
}

/** Draws the plan of a seed and changes it. @throws {RingletError} if a change does not fit this plan */
export function planOf(seed: number, { fields, off, on }: PlanChanges): Plan {
  const drawn = drawPlan(seed, fields);
  const faults = faultKinds.filter(
    (kind) => !off.includes(kind) && (drawn.faults.includes(kind) || on.includes(kind)),
  );
  return drawPlan(seed, { ...fields, faults });
}

/** Adds changes so that there is one bucket, which keeps siblings. */
export function withSiblings(changes: PlanChanges): PlanChanges {
  return { ...changes, fields: { ...changes.fields, buckets: 1, lastWriterWins: false } };
}

/** Adds changes so that there is one bucket, in which the last writer wins, and clocks disagree. */
export function withLastWriterWins(changes: PlanChanges): PlanChanges {
  const fields = { ...changes.fields, buckets: 1, lastWriterWins: true };
  return { ...changes, fields, on: ['clock-skew', 'clock-jump'] };
}

/** The command that runs a plan: the seed, and an option for each difference from what the seed draws. */
export function reproduceCommand(plan: Plan): string {
  const options = differencesOf(plan).map(([option, value]) => `--${option} ${value}`);
  return [`npx ringlet sim --seed ${plan.seed}`, ...options].join(' ');
}

/** The page that shows a run of a plan, with the plan in its address: `story.html#seed=42&off=loss&set=nodes=3&ringlet=1.2.3`. */
export function storyAddress(plan: Plan, version: string): string {
  const fields = [['seed', plan.seed], ...differencesOf(plan), ['ringlet', version]];
  return `story.html#${fields.map((field) => field.join('=')).join('&')}`;
}

/**
 * Reads the part of such an address behind `#`.
 *
 * @returns the plan, and the version of Ringlet that the link was made with, if it names one
 * @throws {RingletError} RINGLET_OPTION_INVALID, and what {@link drawPlan} throws
 */
export function readStoryAddress(hash: string): { plan: Plan; version: string | null } {
  const fields = new URLSearchParams(hash);
  const seed = Number(fields.get('seed') || Number.NaN);
  const changes = parseChanges(fields.getAll('off'), fields.getAll('set'));
  return { plan: planOf(seed, changes), version: fields.get('ringlet') };
}

/** The options by which a plan differs from what its seed draws. */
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
