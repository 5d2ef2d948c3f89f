/** The settings of a benchmark, which must equal those of its baseline. */
import { isDeepStrictEqual } from 'node:util';
import { shorten, show } from '../../../core/base/check.ts';
import { quote } from '../../../core/errors.ts';
import { InputError } from '../../../terminal/exit.ts';
import type { BenchArguments } from '../../options/arguments.ts';
import { settingsOf } from '../../plan/descriptions.ts';
import type { BenchPlan } from '../../plan/plan.ts';
import { oneLine } from '../../run/metric.ts';
import type { Target } from '../../targets/target.ts';
import { type Baseline, type Fields, isFields } from './file.ts';

/** The baselines of earlier releases lack these settings, so their values are unknown. */
const LATER_SETTINGS = ['memoryBudget', 'sloClients', 'partitions', 'sides', 'inFlightMax'];

const IGNORED = { seed: undefined, source: undefined };

/** Returns the settings that `--json` prints. The top level describes the first side. */
export function allSettingsOf(
  plan: BenchPlan,
  given: BenchArguments,
  targets: readonly Target[],
): Fields {
  const sides = targets.flatMap(({ plan: own = plan, ringlet, replication }) => {
    if (ringlet === undefined) return [];
    const sloClients = own.objectives !== null && own.hasClientsFlag ? own.clients : null;
    const { config } = ringlet;
    const settings = { ...settingsOf(own, config), sloClients, partitions: config.partitions };
    return { settings, replication };
  });
  return {
    ...sides[0]!.settings,
    memoryBudget: given.memoryBudget ?? null,
    inFlightMax: plan.targetPerSecond !== null && plan.hasClientsFlag ? plan.clients : null,
    // A flag that the first side overrides still applies to the others.
    ...(sides.length > 1 && {
      sides: sides.map(({ settings, replication }) => ({ ...settings, replication, ...IGNORED })),
    }),
  };
}

/** @throws {InputError} that names each setting that differs from the baseline's */
export function checkSameSettings(baseline: Baseline, settings: Fields): void {
  const unknown = LATER_SETTINGS.filter((name) => !(name in baseline.settings));
  const differencesWithout = (names: string[]): string[] => {
    const ignored = { ...IGNORED, ...Object.fromEntries(names.map((name) => [name, undefined])) };
    return differencesOf(
      comparable({ ...baseline.settings, ...ignored }),
      comparable({ ...settings, ...ignored }),
    );
  };
  // The sides would repeat every difference of the top level.
  const common = differencesWithout([...unknown, 'sides']);
  const differences = common.length > 0 ? common : differencesWithout(unknown);
  if (differences.length === 0) return;
  throw new InputError(
    `The baseline ${quote(baseline.file)} has different settings: ${differences.join('; ')}. Use the same settings, or create a new baseline with --save-baseline.`,
  );
}

/**
 * Passes settings through JSON, which has changed values such as Infinity in the baseline. Of a simulation,
 * it keeps only the seed, because the release determines the model and the user cannot repeat an earlier one.
 */
function comparable(settings: Fields): unknown {
  return JSON.parse(JSON.stringify(settings), (name, value) =>
    name === 'simulated' && isFields(value) ? { seed: value.seed } : value,
  );
}

/** Returns the modeled costs that differ from those of a baseline that has passed {@link checkSameSettings}. */
export function modelChangesOf(baseline: Baseline, settings: Fields): string[] {
  return differencesOf(baseline.settings.simulated, settings.simulated);
}

/** An absent field equals `null`, so that a release can add a setting without invalidating baselines. */
export function differencesOf(
  before: unknown = null,
  after: unknown = null,
  path: string[] = [],
): string[] {
  if (isDeepStrictEqual(before, after)) return [];
  if ([before, after].every(isFields) || [before, after].every(Array.isArray)) {
    const old = new Map(Object.entries(before as object));
    const current = new Map(Object.entries(after as object));
    return [...new Set([...old.keys(), ...current.keys()])].flatMap((key) =>
      differencesOf(old.get(key), current.get(key), [...path, key]),
    );
  }
  const [was, is] = [before, after].map((value) => {
    if (typeof value !== 'object') return show(value);
    return value === null ? 'not set' : 'set';
  });
  return [oneLine(`${shorten(path.join('.'))} was ${was} and is now ${is}`)];
}
