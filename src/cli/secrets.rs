pub(super) use crate::files::LocalSecrets as Secrets;
