/** Applies the source changes that `changedEnvironment` has passed to this process. */
import { installChanges } from './source-changes.ts';

const { SOURCE_CHANGES = '[]' } = process.env;
installChanges(JSON.parse(SOURCE_CHANGES));
