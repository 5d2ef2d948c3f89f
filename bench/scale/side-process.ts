/** The process of one side of the scale benchmark. It runs the phases that its parent requests. */
import { openRingletSide } from './ringlet-side.ts';
import { openSqliteSide } from './sqlite-side.ts';
import type { Side, SideSetup } from './workload.ts';

const setup = JSON.parse(process.argv[2]!) as SideSetup;
const side = setup.checkout === null ? openSqliteSide(setup) : await openRingletSide(setup);
process.on('message', async ({ kind }: { readonly kind: keyof Side }) => {
  process.send!((await side[kind]?.()) ?? {});
});
process.on('disconnect', () => process.exit());
process.send!('ready');
