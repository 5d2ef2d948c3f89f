/** Checks that the sides of a comparison can be measured alike, and would do what their labels say. */
import { InputError } from '../../terminal/exit.ts';
import type { BenchArguments, ComparedSetting } from '../options/arguments.ts';
import { settingText, sideArguments, varies } from '../options/compared-settings.ts';
import { ALL_ZONES, NO_LOCATION } from '../options/locations.ts';
import { type BenchPlan, quorumsOf } from './plan.ts';

type Rule = readonly [isViolated: boolean | undefined, message: string];

/** @throws {InputError} if the settings of `--compare` contradict each other or the other options */
export function checkSides(plan: BenchPlan, given: BenchArguments): void {
  const differs = (of: (side: BenchPlan) => unknown) => new Set(plan.sides.map(of)).size > 1;
  const rules: Rule[] = [
    [
      varies(plan, 'replication') && given.replication !== undefined,
      '--replication cannot be used with a --compare setting that has its own N, R and W. Remove one of them.',
    ],
    [
      differs(({ module }) => module === null),
      'Only some settings of --compare have a workload module, which cannot be compared with a YCSB workload. Give each setting a module, or add --workload for the others.',
    ],
    [
      differs(({ targetPerSecond }) => targetPerSecond === null),
      'Only some settings of --compare have a rate, so their results would not be comparable. Give each setting a rate, or add --target for the others.',
    ],
    [
      differs(({ workload }) => `${workload.operationCount} ${workload.secondsMax}`),
      'The properties of --compare give the sides runs of different lengths. Add --duration.',
    ],
    [
      plan.others.length > 0 &&
        varies(plan, 'properties', 'property', 'records', 'clients', 'target', 'arrivals'),
      '--against needs the same workload and load on all sides, but a setting of --compare changes them. Remove one of the two options.',
    ],
    ...plan.compared.flatMap((setting, index) => rulesOf(setting, plan.sides[index]!, given)),
  ];
  for (const [isViolated, message] of rules) if (isViolated) throw new InputError(message);
}

/** Names a difference between simulated sides that takes time only on a real machine, or returns `null`. */
export function unmodeledDifferenceOf(sides: readonly BenchPlan[]): string | null {
  const differs = (of: (side: BenchPlan) => unknown) => new Set(sides.map(of)).size > 1;
  if (!sides[0]?.isSimulated) return null;
  if (differs(({ module }) => module)) return 'the code of their modules';
  const sizeOf = ({ workload: own }: BenchPlan) =>
    `${own.fieldCount} ${own.fieldLengthMax} ${own.fieldLengthDistribution}`;
  return differs(sizeOf) ? 'the size of their records' : null;
}

function rulesOf(setting: ComparedSetting, side: BenchPlan, given: BenchArguments): Rule[] {
  const { replication, strict, cache, property = [] } = setting;
  const { zones = 1, zoneLatency = 0 } = sideArguments(given, setting);
  const isPlaced = side.location === ALL_ZONES ? zones !== 1 : side.location !== NO_LOCATION;
  const subject = `Cannot compare ${settingText(setting)}`;
  const flags = { recordcount: 'records', threadcount: 'clients', target: 'target' } as const;
  const rules: Rule[] = [
    [
      strict === false && (side.api === 'map' || (replication ?? given.replication)?.local),
      `${subject}, because maps and local quorums are always strict. Use a bucket without local quorums.`,
    ],
    [
      cache === true && !side.hasCache,
      `${subject}, because --node-capacity turns the read cache off. Remove one of them.`,
    ],
    [
      cache === true && (isPlaced || zoneLatency !== 0),
      `${subject}, because reads bypass the cache if they have a location or cross zones. Remove the zone options.`,
    ],
    ...Object.entries(flags).map(
      ([name, flag]): Rule => [
        given[flag] !== undefined && property.some((text) => text.startsWith(`${name}=`)),
        `${subject}, because --${flag} overrides that property. Write ${flag}=VALUE instead.`,
      ],
    ),
  ];
  if (replication === undefined) return rules;
  const { n, r, w, local } = quorumsOf(side, replication);
  return [
    ...rules,
    [
      r !== replication.r || w !== replication.w || local !== replication.local,
      `A map always reads and writes a majority of its replicas, so it cannot use ${settingText({ replication })}. Compare ${n},${r},${w} instead, or use --api bucket.`,
    ],
  ];
}
