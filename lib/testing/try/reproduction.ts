/** Builds the `ringlet try` commands that repeat a run or reproduce a finding. */
import { formatCommand } from './command-line.ts';
import type { Finding } from './findings/finding.ts';
import { MIXED, type Plan } from './plans.ts';

/** The arguments of the original command that a repeat must keep. */
export interface Invocation {
  readonly command: readonly string[];
  readonly seed: number;
  readonly port?: number | undefined;
  readonly redisPort: number;
  readonly testCode?: readonly string[] | undefined;
}

/**
 * Returns the command that repeats a plan with the same faults and seed.
 * @param only The comma-separated faults to include, by default all faults of the plan.
 */
export function commandForPlan(
  invocation: Invocation,
  { name, kinds, seed }: Plan,
  only = kinds.map((kind) => kind.name).join(','),
  selection: readonly string[] = [],
): string {
  const faults = name.startsWith(MIXED) ? ['--only', MIXED, '--mixed', '1'] : ['--only', only];
  return commandWith(invocation, [...faults, '--seed', `${seed}`, ...selection]);
}

/** Returns the command that runs only the test that shows a finding, with only its fault. */
export function commandForFinding(invocation: Invocation, finding: Finding): string {
  const { plan, fault, test, file } = finding;
  // The form with `=` also works for a name that starts with a hyphen.
  const option = (name: string, value: string) =>
    value === '' ? [] : value.startsWith('-') ? [`${name}=${value}`] : [name, value];
  const selection = [...option('--test-file', file), ...option('--test', test)];
  if (plan !== null) return commandForPlan(invocation, plan, fault, selection);
  return commandWith(invocation, ['--only', fault, ...selection]);
}

function commandWith(invocation: Invocation, options: readonly string[]): string {
  const { command, port, redisPort, testCode = [] } = invocation;
  return formatCommand([
    ...['npx', 'ringlet', 'try', ...options],
    ...(port ? ['--port', `${port}`] : []),
    ...(redisPort === 0 ? [] : ['--redis-port', `${redisPort}`]),
    ...testCode.flatMap((pattern) => ['--test-code', pattern]),
    ...['--', ...command],
  ]);
}
