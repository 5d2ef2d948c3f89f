/** Runs all microbenchmarks in this directory sequentially. */
import fs from 'node:fs';
import { Command } from 'commander';
import { readArguments } from '../harness/command.ts';

readArguments(
  new Command('npm run bench -- micro')
    .description('Run all microbenchmarks, and print the time per call in nanoseconds.')
    .option('--smoke', 'run only a few iterations of each, as a smoke test'),
);

const files = fs.readdirSync(import.meta.dirname).filter((name) => name.endsWith('.bench.ts'));
for (const file of files.sort()) await import(`./${file}`);
