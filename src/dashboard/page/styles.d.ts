// Style sheets are imported only so that esbuild bundles them. They export nothing.

declare module "*.css";
