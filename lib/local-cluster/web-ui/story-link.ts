/** Builds the URL at which `ringlet page` shows the timeline of a simulated run. */

import { packageVersion } from '../../../workers/system/version.ts';
import { storyAddress } from '../../sim/internal.ts';
import type { Plan } from '../../simulator.ts';
import { PAGE_PORT } from '../../testing/serve/ports.ts';

export function storyLink(plan: Plan): string {
  return `http://localhost:${PAGE_PORT}/${storyAddress(plan, packageVersion)}`;
}
