export { Recent } from '../../runtime/recent.ts';
