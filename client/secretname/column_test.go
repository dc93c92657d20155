package secretname

import (
	"strings"
	"testing"
)

func TestIsColumn_FindsSecretsInEverySpellingAndSparesTheirTwins(t *testing.T) {
	t.Parallel()
	for origin, c := range map[string]struct{ secret, harmless string }{
		"Laravel": {"password remember_token two_factor_secret two_factor_recovery_codes api_token token",
			"email_verified_at two_factor_confirmed_at tokenable_type tokenable_id access_token_id abilities"},
		"Django": {"password session_key client_secret", "last_login is_superuser expire_date"},
		"Rails": {"encrypted_password reset_password_token unlock_token password_digest remember_digest otp_secret otp_backup_codes",
			"reset_password_sent_at remember_created_at sign_in_count digest"},
		"WordPress":        {"user_pass user_activation_key post_password", "user_login meta_key"},
		"ASP.NET Identity": {"PasswordHash SecurityStamp PasswordSalt", "ConcurrencyStamp AccessFailedCount ProviderKey TwoFactorEnabled"},
		"NextAuth":         {"refresh_token id_token sessionToken accessToken oauth_token_secret", "token_type refresh_token_expires_in accessTokenExpires"},
		"Keycloak":         {"SECRET_DATA CREDENTIAL_DATA SALT REGISTRATION_TOKEN", "USER_LABEL CREDENTIAL_ID"},
		"camel case":       {"refreshToken apiKey APIKey myAPIKey userOTP hashedPassword issuedToken", "passwordChangedAt apiKeyID tokenIDs isSecret hasPassword"},
		"run together": {"refreshtoken passwordhash APIKEY userpass secretkey pwdhash passwd",
			"tokencount apikeyid PASSWORDCHANGEDAT issecret passwordless"},
		"plurals and digits": {"tokens api_keys secrets password2 token_1 oauth2token passwordmd5 pwd1", "address2 token_count2"},
		"unusual endings": {"passw user_passw passwrd passwordplain passwordbcrypt secretkeybase secretpin clientsecretstring",
			"secretariat secretid passwordcount passwordlength"},
		"abbreviations": {"privkey priv_key pswd psw pword tokenstring otpseed mfa_seed hmac_key master_key pin_hash", "seed privacy"},
		"cards and codes": {"card_cvv cvc2 pin card_pin card_number ccNum sms_code otep authpass cryptopass header_authorization_encrypted",
			"pin_code spin pinned card_type zip_code phone_number authorization_id"},
		"other meanings": {"workday_password monday_password holiday_pass day_pass day_passcode onboarding_pass boarding_pass_token secret_season_pass",
			"boarding_pass seasonPass user_boarding_pass"},
		"topics": {"password_check token_check secret_endpoint api_key_for_endpoint token_payment_method password_admin_status secret_token_format",
			"PASSWORD_POLICY token_permissions password_algorithm access_token_scopes token_endpoint"},
		"facts":       {"password_android token_wechat", "password_changed_at token_count api_key_id is_secret secret_name otp_enabled"},
		"other words": {"pass pw salt", "passenger passport compass bypass tokenizer secretary basalt footprint keyboard author_key"},
	} {
		for name := range strings.FieldsSeq(c.secret) {
			if !IsColumn("", name) {
				t.Errorf("%s: %s counts as harmless, want secret", origin, name)
			}
		}
		for name := range strings.FieldsSeq(c.harmless) {
			if IsColumn("", name) {
				t.Errorf("%s: %s counts as secret, want harmless", origin, name)
			}
		}
	}
}

func TestIsColumn_ReadsAPlainNameWithItsTable(t *testing.T) {
	t.Parallel()
	for want, columns := range map[bool]string{
		true: `channels.key tokens.key redemptions.key otp_totp_totpdevice.key authtoken_token.key devices.community snmp.community
			jos_users.activation user_mfa.options secret.data two_factor.scratch_hash oauth2_codes.code system_sms_code.code sms.code sessions.id
			credit_cards.number APIToken.Value OAuthCode.Code Session.ID APIKey.Key User.PasswordHash .Password`,
		false: `settings.value settings.key countries.code currencies.code posts.data users.id polls.options invoices.number forums.community
			token_transfers.hash token_types.code password_policies.value possessions.value presets.data error_codes.code
			tokens.name sessions.user_agent Setting.Value Country.Code .Key .Code`,
	} {
		for name := range strings.FieldsSeq(columns) {
			if table, column, _ := strings.Cut(name, "."); IsColumn(table, column) != want {
				t.Errorf("%s is secret: %t, want %t", name, !want, want)
			}
		}
	}
}
