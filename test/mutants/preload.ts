/** Applies a mutant in every process and thread of a test run that `run-test.ts` has started. */
import { installChanges } from './loader.ts';

const { MUTANT_CHANGES = '[]' } = process.env;
installChanges(JSON.parse(MUTANT_CHANGES));
