// The node serves this package as /console/oauth4webapi.js.
export * from 'oauth4webapi';
