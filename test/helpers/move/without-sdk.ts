/** For `node --import`: the process finds no package of AWS's SDK. */
import { registerHooks } from 'node:module';

registerHooks({
  resolve: (name, context, next) => next(name.replace(/^@aws-sdk\//, '@absent/'), context),
});
