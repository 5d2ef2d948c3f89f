#!/usr/bin/env node
/**
 * The command `ringlet`. It checks the version of Node.js before it loads anything else: on a version that is too old
 * the native module of the store would end the process without a message.
 */
import { checkNodeVersion } from '../core/base/node-version.ts';

const problem = checkNodeVersion(process.versions.node);
if (problem === null) {
  const { runCommandLine } = await import('./program.ts');
  await runCommandLine(process.argv.slice(2));
} else {
  process.stderr.write(`${problem}\n`);
  process.exitCode = 2;
}
