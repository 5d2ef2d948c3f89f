/** Builds the command line that repeats a benchmark on any machine. */
import type { ClusterConfig } from '../../index.ts';
import { zoneFlags } from '../../terminal/zones.ts';
import { settingText } from '../comparison/compared-settings.ts';
import type { BenchPlan } from '../plan.ts';

/**
 * Returns the shell-quoted words of the command.
 * @param modeOptions The unquoted words that select the mode, such as `['--slo', 'p99<10ms']`.
 * `--replication` is added unless they include `--compare`.
 * @param overrides Options that replace those from `config`. An undefined value removes an option.
 */
export function reproducingCommand(
  plan: Omit<BenchPlan, 'clients'> & { readonly clients: number | null },
  config: ClusterConfig,
  modeOptions: readonly string[] = [],
  overrides: Readonly<Record<string, string | number | undefined>> = {},
): string[] {
  const options = {
    ...(!modeOptions.includes('--compare') && {
      '--replication': settingText({ replication: config.replication }),
    }),
    '--nodes': config.nodes.length,
    '--threads': config.threads,
    '--durability': config.durability,
    ...(plan.clients !== null && { '--clients': plan.clients }),
    ...(plan.targetPerSecond !== null && { '--target': plan.targetPerSecond }),
    '--seed': config.seed,
    ...overrides,
  };
  return [
    ...['npx', 'ringlet', 'bench'],
    ...plan.workloadOptions,
    ...modeOptions,
    ...Object.entries(options).flatMap((option) => (option[1] === undefined ? [] : option)),
    ...zoneFlags(config),
    ...(plan.isVersioned ? ['--versioned'] : []),
    ...['--out', 'report.html'],
  ].map((word) => quoteWord(String(word)));
}

/**
 * Quotes a word for a shell if necessary. It prefers double quotes, which work on every platform.
 */
function quoteWord(word: string): string {
  if (/^[\w./:=,@%+-]+$/.test(word)) return word;
  return /^[\w./:=,@%+ <|-]+$/.test(word) ? `"${word}"` : `'${word.replaceAll("'", "'\\''")}'`;
}
