//! The methods for encrypted tokens, in a build without them. The compiler names the missing feature of a type or a
//! module, but not that of a method. These methods therefore exist, with a bound that no call can satisfy.

use crate::{Dated, SignError, SignOptions, TokenError, Tokens, VerifyOptions};

/// No type implements this trait.
#[diagnostic::on_unimplemented(
    message = "encrypting or decrypting a token needs Wingbeat's `encrypted-tokens` feature",
    label = "enable the feature in Cargo.toml"
)]
pub trait EncryptedTokensFeature {
    /// Serves as the body of a method that cannot be called.
    fn unreachable(self) -> !;
}

#[doc(hidden)]
impl Tokens {
    pub fn encrypt<T: ?Sized>(&self, _: &str, _: &T) -> Result<String, SignError>
    where
        for<'a> &'a Self: EncryptedTokensFeature,
    {
        EncryptedTokensFeature::unreachable(self)
    }

    pub fn encrypt_with<T: ?Sized>(&self, _: &str, _: &T, _: SignOptions) -> Result<String, SignError>
    where
        for<'a> &'a Self: EncryptedTokensFeature,
    {
        EncryptedTokensFeature::unreachable(self)
    }

    pub fn decrypt<'t, T>(&self, _: &str, _: impl Into<Option<&'t str>>) -> Result<T, TokenError>
    where
        for<'a> &'a Self: EncryptedTokensFeature,
    {
        EncryptedTokensFeature::unreachable(self)
    }

    pub fn decrypt_with<'t, T>(&self, _: &str, _: impl Into<Option<&'t str>>, _: VerifyOptions) -> Result<T, TokenError>
    where
        for<'a> &'a Self: EncryptedTokensFeature,
    {
        EncryptedTokensFeature::unreachable(self)
    }

    pub fn decrypt_dated<'t, T>(
        &self,
        _: &str,
        _: impl Into<Option<&'t str>>,
        _: VerifyOptions,
    ) -> Result<Dated<T>, TokenError>
    where
        for<'a> &'a Self: EncryptedTokensFeature,
    {
        EncryptedTokensFeature::unreachable(self)
    }
}
