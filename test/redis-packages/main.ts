/** `npm run verify -- redis`: installs the packages of this directory, and runs their tests. */
import { execSync } from 'node:child_process';

execSync('npm ci && npm test', { cwd: import.meta.dirname, stdio: 'inherit' });
