/** `npm run bench -- blog`: measures the site of `examples/blog/` on Ringlet and on plain SQLite. */
import fs from 'node:fs';
import path from 'node:path';
import { Command } from 'commander';
import { integer } from '../../lib/terminal/options.ts';
import { formatCount } from '../../lib/terminal/output.ts';
import { runCommand } from '../harness/command.ts';
import { listPhases } from '../stages/arguments.ts';
import {
  addComparisonOptions,
  type ComparisonArguments,
  createRoot,
  runComparison,
} from '../stages/comparison.ts';
import { runTrials } from '../stages/trials.ts';
import { measured, otherRows, rowNames, selectRows, stages } from './catalog.ts';
import { SIZE_FILE } from './site.ts';

interface BlogArguments extends ComparisonArguments {
  readonly articles: number;
}

const help = `
The stage "cold" reopens the store for each row, and measures the first 50
requests (1,000 for mix, and one for tags and home-page). The stage "steady"
starts after 30,000 requests. Each stage has a row, such as steady-feed, for:
${listPhases(measured)}

Other rows:
${listPhases(otherRows)}

Examples:
  npm run bench -- blog --checkout ../before
  npm run bench -- blog --articles 3000 --trials 1 --only cold
  npm run bench -- blog --trials 1 --only steady-mix --profile ../profiles`;

function runBlog(given: BlogArguments, signal: AbortSignal): Promise<void> {
  const { articles } = given;
  const root = createRoot('blog');
  fs.writeFileSync(path.join(root, SIZE_FILE), String(articles));
  const title = `The blog has ${formatCount(articles)} articles.`;
  const program = new URL('stage-process.ts', import.meta.url);
  const selected = selectRows(given.only ?? []);
  const size = { articles };
  return runComparison({ title, size, root, program, stages, selected, runTrials }, given, signal);
}

await runCommand((signal) =>
  addComparisonOptions(new Command('npm run bench -- blog'), [
    ...new Set([...Object.keys(stages), ...rowNames]),
  ])
    .description('Measure a blogging site on Ringlet and on plain SQLite.')
    .option('--articles <count>', 'number of articles', integer(10, 1_000_000), 30_000)
    .addHelpText('after', help)
    .action((given: BlogArguments) => runBlog(given, signal)),
);
